//! The shape of JSON objects: their fields and the types of the fields.

use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Fields with a fixed set of values, on which scripts depend.
const WORDS: [&str; 4] = ["state", "role", "check", "event"];
/// Such fields whose names have free text elsewhere, after the end of the path of their object.
const LOCAL_WORDS: [(&str, &str); 3] =
    [("published", "value"), ("withheld", "reason"), ("dropped[]", "reason")];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Field {
    /// Type names, or the texts themselves, in quotes.
    types: BTreeSet<String>,
    /// Whether some objects lack the field.
    optional: bool,
}

/// The fields of objects, by the command and the path at which the objects appear.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shapes(BTreeMap<String, BTreeMap<String, Field>>);

impl Shapes {
    /// Adds the fields of an object that `source` printed.
    pub(crate) fn add(&mut self, source: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                let is_new = !self.0.contains_key(source);
                let known = self.0.entry(source.to_owned()).or_default();
                for (name, field) in known.iter_mut() {
                    field.optional |= !fields.contains_key(name);
                }
                for (name, value) in fields {
                    let absent = || Field { optional: !is_new, ..Field::default() };
                    let field = known.entry(name.clone()).or_insert_with(absent);
                    field.types.insert(kind(source, name, value));
                }
                for (name, value) in fields {
                    self.add(&format!("{source}.{name}"), value);
                }
            }
            Value::Array(values) => {
                for value in values {
                    self.add(&format!("{source}[]"), value);
                }
            }
            _ => {}
        }
    }

    /// Parses the output of [`fmt::Display`].
    pub(crate) fn parse(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let objects = lines.filter_map(|line| line.trim_end_matches(" }").split_once(" { "));
        let objects = objects.map(|(source, fields)| {
            let fields = fields.split(", ").map(|field| {
                let (name, types) = field.split_once(": ").unwrap();
                let optional = name.ends_with('?');
                let types = types.split('|').map(str::to_owned).collect();
                (name.trim_end_matches('?').to_owned(), Field { types, optional })
            });
            (source.to_owned(), fields.collect())
        });
        Self(objects.collect())
    }

    /// Describes the objects and fields that were removed or changed in `now`.
    pub(crate) fn missing_in(&self, now: &Self) -> Vec<String> {
        let mut missing = Vec::new();
        for (source, fields) in &self.0 {
            let Some(current) = now.0.get(source) else {
                // A nested object may be absent by chance.
                if !source.contains(['.', '[']) {
                    missing.push(format!("removed: {source}"));
                }
                continue;
            };
            for (name, was) in fields {
                let how = match current.get(name) {
                    Some(is) => was.differs(is),
                    None => (!was.optional).then(|| "removed".to_owned()),
                };
                missing.extend(how.map(|how| format!("{how}: field {name:?} of {source}")));
            }
        }
        missing
    }
}

/// The type of a value, or the value itself if it is one of a fixed set.
fn kind(source: &str, name: &str, value: &Value) -> String {
    let is_word = WORDS.contains(&name)
        || LOCAL_WORDS.iter().any(|(object, field)| source.ends_with(object) && name == *field);

    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(word) if is_word => return format!("{word:?}"),
        Value::String(_) => "text",
        Value::Array(_) => "list",
        Value::Object(_) => "object",
    };
    kind.to_owned()
}

impl Field {
    fn differs(&self, now: &Self) -> Option<String> {
        if now.optional && !self.optional {
            return Some("sometimes missing".into());
        }
        let is_word = |kind: &&String| kind.starts_with('"');
        if let Some(word) =
            self.types.iter().filter(is_word).find(|word| !now.types.contains(*word))
        {
            return Some(format!("never {word} any more"));
        }
        // A value may be null by chance.
        let types = |field: &Self| -> BTreeSet<String> {
            let types = field.types.iter().filter(|kind| !is_word(kind) && *kind != "null");
            types.cloned().collect()
        };
        let (was, is) = (types(self), types(now));
        let other = is.difference(&was).next().filter(|_| !was.is_empty())?;
        Some(format!("changed type to {other}"))
    }
}

impl fmt::Display for Shapes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (source, fields) in self.0.iter().filter(|(_, fields)| !fields.is_empty()) {
            let fields = fields.iter().map(|(name, field)| {
                let optional = if field.optional { "?" } else { "" };
                let types: Vec<&str> = field.types.iter().map(String::as_str).collect();
                format!("{name}{optional}: {}", types.join("|"))
            });
            writeln!(f, "{source} {{ {} }}", fields.collect::<Vec<_>>().join(", "))?;
        }
        Ok(())
    }
}
