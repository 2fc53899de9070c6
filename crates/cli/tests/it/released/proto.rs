//! Messages and calls of the protobuf files.

use protox::prost_reflect::{
    Cardinality, DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    MethodDescriptor, ServiceDescriptor,
};
use std::{collections::BTreeSet, path::Path};

/// Reads a protobuf file.
pub(crate) fn read(path: &Path) -> DescriptorPool {
    let (dir, name) = (path.parent().unwrap(), path.file_name().unwrap());
    let files = protox::compile([name], [dir]).unwrap();
    DescriptorPool::from_file_descriptor_set(files).unwrap()
}

/// Compares two versions of a protobuf file.
#[derive(Default)]
pub(crate) struct Comparison {
    /// Whether names must stay the same, because programs in other languages use them.
    compare_names: bool,
    missing: Vec<String>,
    /// Messages that have been compared.
    seen: BTreeSet<(String, String)>,
}

impl Comparison {
    /// Describes the parts of `was` that were removed, or have another name, number or type in `now`.
    pub(crate) fn of_interface(was: &DescriptorPool, now: &DescriptorPool) -> Vec<String> {
        let mut comparison = Self { compare_names: true, ..Self::default() };
        comparison.services(was, now);
        was.all_messages().for_each(|message| comparison.root(&message, now));
        comparison.missing
    }

    /// Describes the parts of these messages that were removed, or have another number or type in `now`.
    pub(crate) fn of_stored(
        was: &DescriptorPool,
        now: &DescriptorPool,
        names: &[&str],
    ) -> Vec<String> {
        let mut comparison = Self::default();
        for name in names {
            let message = was.all_messages().find(|message| message.name() == *name).expect(name);
            comparison.root(&message, now);
        }
        comparison.missing
    }

    fn services(&mut self, was: &DescriptorPool, now: &DescriptorPool) {
        for method in was.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
            let service = now.get_service_by_name(method.parent_service().full_name());
            let methods = service.iter().flat_map(ServiceDescriptor::methods);
            let Some(current) = methods.into_iter().find(|now| now.name() == method.name()) else {
                self.missing.push(format!("removed: method {}", method.full_name()));
                continue;
            };
            let shape = |method: &MethodDescriptor| {
                let names = [method.input(), method.output()].map(|end| end.full_name().to_owned());
                (names, method.is_client_streaming(), method.is_server_streaming())
            };
            if shape(&method) != shape(&current) {
                self.missing
                    .push(format!("changed: what method {} takes or returns", method.full_name()));
            }
        }
    }

    /// Compares a message that is sent or stored by itself. Unless names are compared, it may have
    /// been renamed.
    fn root(&mut self, was: &MessageDescriptor, now: &DescriptorPool) {
        if let Some(now) = now.get_message_by_name(was.full_name()) {
            return self.message(was, &now);
        }
        let is_same = |now: &MessageDescriptor| {
            let mut alone = Self::default();
            alone.message(was, now);
            alone.missing.is_empty()
        };
        if self.compare_names || !now.all_messages().any(|message| is_same(&message)) {
            self.missing.push(format!("removed: message {}", was.full_name()));
        }
    }

    fn message(&mut self, was: &MessageDescriptor, now: &MessageDescriptor) {
        if !self.seen.insert((was.full_name().to_owned(), now.full_name().to_owned())) {
            return;
        }
        for field in was.fields() {
            let what =
                format!("field {} = {} of {}", field.name(), field.number(), was.full_name());
            let Some(current) = now.get_field(field.number()) else {
                let moved = now.get_field_by_name(field.name());
                let how = moved
                    .map_or("removed".into(), |now| format!("changed number to {}", now.number()));
                self.missing.push(format!("{how}: {what}"));
                continue;
            };
            if self.compare_names && field.name() != current.name() {
                self.missing.push(format!("renamed to {}: {what}", current.name()));
            }
            let (was_shape, now_shape) = (shape(&field), shape(&current));
            if was_shape != now_shape {
                self.missing.push(format!("changed from {was_shape} to {now_shape}: {what}"));
            }
            match (field.kind(), current.kind()) {
                (Kind::Message(was), Kind::Message(now)) => self.message(&was, &now),
                (Kind::Enum(was), Kind::Enum(now)) => self.values(&was, &now),
                _ => {}
            }
        }
    }

    fn values(&mut self, was: &EnumDescriptor, now: &EnumDescriptor) {
        for value in was.values() {
            let current = now.get_value(value.number());
            let is_same = |name: &str| !self.compare_names || name == value.name();
            if !current.is_some_and(|current| is_same(current.name())) {
                let (name, number) = (value.name(), value.number());
                self.missing
                    .push(format!("removed: value {name} = {number} of {}", was.full_name()));
            }
        }
    }
}

/// How a field is encoded, and whether it can be absent.
fn shape(field: &FieldDescriptor) -> String {
    let kind = match field.kind() {
        Kind::Message(_) => "message".to_owned(),
        Kind::Enum(_) => "enum".to_owned(),
        scalar => format!("{scalar:?}").to_lowercase(),
    };
    match field.cardinality() {
        Cardinality::Repeated => format!("repeated {kind}"),
        _ => kind,
    }
}
