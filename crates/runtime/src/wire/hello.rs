//! How two nodes introduce themselves to each other.

use super::{
    fields::{Checked, check, from_instance, to_instance, to_name},
    v1,
    version::{Version, to_version},
};
use roundelay_core::{InstanceId, Name, bootstrap::GroupId, stray::Stance};

/// The maximum length of an address, in bytes: a DNS name and a port.
const ADDRESS_BYTES_MAX: usize = 262;

/// The introduction of a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) version: Version,
    pub(crate) name: Name,
    pub(crate) instance: InstanceId,
    /// The node that the caller wants to reach, or `None` to join the network of any node.
    pub(crate) callee: Option<Name>,
    /// The address of the caller, `host:port`.
    pub(crate) listen: String,
    /// The group of the caller, if others can join it.
    pub(crate) group: Option<GroupId>,
    /// The first group in the history of `group`, or 0 if it is unknown.
    pub(crate) origin: u64,
    /// Whether the called node sends on this connection, and the caller receives.
    pub(crate) reverse: bool,
    /// Whether a caller without a `callee` wants a link.
    pub(crate) wants_link: bool,
    /// Whether the caller may be a stray (V13), and the callee has never been in its group.
    pub(crate) has_doubts: bool,
    /// The origin of the group that the caller belongs to or observes, or 0.
    pub(crate) used_origin: u64,
    /// The text of its [`Profile`](crate::Profile), or empty.
    pub(crate) profile: String,
}

#[cfg(test)]
impl Hello {
    /// Creates the introduction of a node without address and group, for any callee.
    pub(crate) fn of(name: Name, instance: InstanceId) -> Self {
        Self {
            version: Version::own(),
            name,
            instance,
            callee: None,
            listen: String::new(),
            group: None,
            origin: 0,
            reverse: false,
            wants_link: false,
            has_doubts: false,
            used_origin: 0,
            profile: String::new(),
        }
    }
}

/// The answer to an introduction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Welcome {
    pub(crate) name: Name,
    pub(crate) instance: InstanceId,
    /// Whether the connection stays open as a link.
    pub(crate) is_link: bool,
    pub(crate) stance: Stance,
    /// The origin of the group that the called node belongs to or observes, or 0.
    pub(crate) used_origin: u64,
    /// The text of its [`Profile`](crate::Profile), or empty.
    pub(crate) profile: String,
}

pub(crate) fn encode_hello(hello: &Hello) -> v1::Hello {
    v1::Hello {
        protocol: hello.version.protocol,
        release: hello.version.release.clone(),
        name: hello.name.to_string(),
        life: from_instance(hello.instance),
        callee: hello.callee.as_ref().map_or_default(Name::to_string),
        listen: hello.listen.clone(),
        group: hello.group.map(|group| v1::Group {
            run: group.run,
            lineage: group.lineage,
            origin: hello.origin,
        }),
        lends: hello.reverse,
        stays: hello.wants_link,
        doubts: hello.has_doubts,
        used_origin: hello.used_origin,
        profile: hello.profile.clone(),
    }
}

pub(crate) fn decode_hello(hello: v1::Hello) -> Checked<Hello> {
    Ok(Hello {
        version: to_version(hello.protocol, &hello.release)?,
        name: to_name(&hello.name)?,
        instance: to_instance(&hello.life)?,
        callee: match hello.callee.as_str() {
            "" => None,
            callee => Some(to_name(callee)?),
        },
        listen: to_address(hello.listen)?,
        group: hello.group.map(|group| GroupId { run: group.run, lineage: group.lineage }),
        origin: hello.group.map_or(0, |group| group.origin),
        reverse: hello.lends,
        wants_link: hello.stays,
        has_doubts: hello.doubts,
        used_origin: hello.used_origin,
        profile: hello.profile,
    })
}

pub(crate) fn encode_welcome(welcome: &Welcome) -> v1::Welcome {
    v1::Welcome {
        name: welcome.name.to_string(),
        life: from_instance(welcome.instance),
        stands: welcome.is_link,
        checking: welcome.stance == Stance::Checking,
        is_new: welcome.stance == Stance::New,
        shares: welcome.stance == Stance::Shares,
        yields_to: match &welcome.stance {
            Stance::YieldsTo(name) => name.to_string(),
            _ => String::new(),
        },
        used_origin: welcome.used_origin,
        profile: welcome.profile.clone(),
    }
}

pub(crate) fn decode_welcome(welcome: &v1::Welcome) -> Checked<Welcome> {
    let name = to_name(&welcome.name)?;
    let instance = to_instance(&welcome.life)?;

    let stance = match welcome.yields_to.as_str() {
        "" if welcome.shares => Stance::Shares,
        "" if welcome.is_new => Stance::New,
        "" if welcome.checking => Stance::Checking,
        "" => Stance::Grants,
        other => Stance::YieldsTo(to_name(other)?),
    };

    Ok(Welcome {
        name,
        instance,
        is_link: welcome.stands,
        stance,
        used_origin: welcome.used_origin,
        profile: welcome.profile.clone(),
    })
}

pub(super) fn to_address(address: String) -> Checked<String> {
    check(address.len() <= ADDRESS_BYTES_MAX, "address")?;
    check(!address.chars().any(|c| c.is_control() || c.is_whitespace()), "address")?;
    Ok(address)
}
