//! Parses JSON that lists nodes: a list of objects or addresses, or a map from names to addresses.
//! Either may be nested in another object.

use super::{
    Entry, Mistake, ParseError, Parsed, Peer,
    columns::Columns,
    repair::{QUOTES, repaired},
    without_duplicates,
};
use roundelay::Name;
use roundelay_client::address::{Address, Host, parse_port, without_scheme};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;
use std::fmt;

const SHAPES: &str = "write [{\"name\": \"p1\", \"host\": \"127.0.0.1\", \"port\": 7001}] or {\"p1\": \"127.0.0.1:7001\"}";
/// The preferred keys of the list, if an object has several candidates.
const LISTS: [&str; 6] = ["peers", "nodes", "machines", "members", "hosts", "servers"];

/// A key and its value.
type Field<'a> = (&'a RawValue, &'a RawValue);

/// The fields of an object in the order of the file, including duplicates.
struct Fields<'a>(Vec<Field<'a>>);

/// The top level of a JSON value.
enum Shape<'a> {
    Text,
    List(Vec<&'a RawValue>),
    Object(Vec<Field<'a>>),
    Other,
}

/// The fields that describe a node.
struct Parts<'a> {
    name: Option<&'a RawValue>,
    host: Option<&'a RawValue>,
    port: Option<&'a RawValue>,
}

/// Parses JSON that lists nodes.
pub(super) fn parse(text: &str) -> Result<Vec<Peer>, ParseError> {
    // The repaired text has the same byte offsets.
    let json = repaired(text);
    peers(&json).map_err(|mistake| ParseError::at(text, mistake.offset(&json), mistake.reason))
}

fn peers(json: &str) -> Parsed<'_, Vec<Peer>> {
    let whole: &RawValue = serde_json::from_str(json).map_err(|error| syntax(json, &error))?;
    let list = find_list(whole)?;
    let entries: Parsed<'_, Vec<_>> = match shape(list)? {
        Shape::List(items) => items.into_iter().map(list_entry).collect(),
        Shape::Object(fields) => fields.into_iter().map(map_entry).collect(),
        _ => Err(wrong(list, format!("this is not a list of addresses; {SHAPES}"))),
    };

    let peers = without_duplicates(entries?)?;
    if peers.is_empty() {
        return Err(wrong(whole, format!("the file lists no addresses; {SHAPES}")));
    }
    Ok(peers)
}

/// The value that lists the nodes: the whole document, or one of its fields.
fn find_list(whole: &RawValue) -> Parsed<'_, &RawValue> {
    let Shape::Object(fields) = shape(whole)? else { return Ok(whole) };

    let mut lists = Vec::new();
    for (key, value) in fields {
        if is_address(value)? {
            // The document is a map of nodes, so a list in it is reported as a bad address.
            return Ok(whole);
        }
        if is_list(value)? {
            lists.push((decode::<String>(key, "text")?.to_lowercase(), value));
        }
    }

    match (lists.iter().find(|(key, _)| LISTS.contains(&key.as_str())), &*lists) {
        (Some((_, list)), _) | (None, [(_, list)]) => Ok(list),
        (None, []) => Ok(whole),
        (None, [(_, first), ..]) => {
            let keys: Vec<&str> = lists.iter().map(|(key, _)| key.as_str()).collect();
            let text = "could each be the list of addresses; call the right one \"peers\"";
            Err(wrong(first, format!("{} {text}", keys.join(", "))))
        }
    }
}

/// Whether a field is the address of a node.
fn is_address(value: &RawValue) -> Parsed<'_, bool> {
    Ok(match shape(value)? {
        Shape::Text => Address::is_complete(&string(value, "text")?),
        Shape::List(items) => {
            matches!(*items, [host, port] if host.get().starts_with('"') && parse_port(port.get()).is_ok())
        }
        Shape::Object(fields) => parts(&fields)?.host.is_some(),
        Shape::Other => false,
    })
}

/// Whether a field holds nodes, and not the address of one.
fn is_list(value: &RawValue) -> Parsed<'_, bool> {
    let is_number = |item: &&RawValue| item.get().starts_with(|c: char| c.is_ascii_digit());
    Ok(match shape(value)? {
        // ["127.0.0.1", 7001] is an address.
        Shape::List(items) => !items.iter().any(is_number),
        Shape::Object(fields) => {
            let Parts { host, port, .. } = parts(&fields)?;
            host.is_none() && port.is_none() && !fields.is_empty()
        }
        Shape::Text | Shape::Other => false,
    })
}

/// An entry of a list: an object, an address, or `[name, host, port]`.
fn list_entry(item: &RawValue) -> Parsed<'_, Entry<'_>> {
    let (name, host, port) = match shape(item)? {
        Shape::Text => (None, item, None),
        Shape::List(items) => match *items {
            [name, host, port] => (Some(name), host, Some(port)),
            [host, port] if parse_port(unquoted(port)).is_ok() => (None, host, Some(port)),
            [name, host] => (Some(name), host, None),
            _ => return Err(wrong(item, format!("this is not a valid entry; {SHAPES}"))),
        },
        Shape::Object(fields) => match (parts(&fields)?, &*fields) {
            (Parts { name, host: Some(host), port }, _) => (name, host, port),
            (_, [field]) => return map_entry(*field),
            _ => return Err(missing(item, "host")),
        },
        Shape::Other => {
            let reason = "this is not an object with \"name\", \"host\" and \"port\"";
            return Err(wrong(item, format!("{reason}; {SHAPES}")));
        }
    };

    let address = parse_address(item, host, port)?;
    let name_at = name.unwrap_or(host).get();
    let address_at = host.get();
    let name = match name {
        Some(name) => parse_name(name)?,
        None => Name::new(&address.to_string()).map_err(|error| wrong(host, error.to_string()))?,
    };
    Ok(Entry { peer: Peer { name, address }, name_at, address_at })
}

/// An entry of a map: a name, and `"host:port"`, `{"host", "port"}` or `["host", port]`.
fn map_entry((key, value): Field<'_>) -> Parsed<'_, Entry<'_>> {
    let name = parse_name(key)?;
    let (host, port) = match shape(value)? {
        Shape::Text => (value, None),
        Shape::List(items) if items.len() == 2 => (items[0], Some(items[1])),
        Shape::Object(fields) => {
            let Parts { host, port, .. } = parts(&fields)?;
            (host.ok_or_else(|| missing(value, "host"))?, port)
        }
        _ => {
            let hint = format!("write \"{name}\": \"127.0.0.1:7001\"");
            let reason = format!("the address of {name} must be \"host:port\"; {hint}");
            return Err(wrong(value, reason));
        }
    };

    let peer = Peer { name, address: parse_address(value, host, port)? };
    Ok(Entry { peer, name_at: key.get(), address_at: value.get() })
}

fn shape(value: &RawValue) -> Parsed<'_, Shape<'_>> {
    Ok(match value.get().as_bytes()[0] {
        b'"' => Shape::Text,
        b'[' => Shape::List(decode(value, "a list")?),
        b'{' => Shape::Object(decode::<Fields<'_>>(value, "an object")?.0),
        _ => Shape::Other,
    })
}

/// Finds the fields of a node by their labels, and ignores all others.
fn parts<'a>(fields: &[Field<'a>]) -> Parsed<'a, Parts<'a>> {
    let mut labels: Vec<String> = Vec::new();
    for (key, _) in fields {
        let label: String = decode(key, "text")?;
        if labels.contains(&label) {
            return Err(wrong(key, format!("{label:?} is given twice")));
        }
        labels.push(label);
    }

    let Columns { name, address, port } = Columns::find(labels.iter().map(String::as_str));
    let value = |column: Option<usize>| column.map(|column| fields[column].1);
    Ok(Parts { name: value(name), host: value(address), port: value(port) })
}

fn missing<'a>(object: &'a RawValue, field: &str) -> Mistake<'a> {
    wrong(object, format!("{field:?} is missing; {SHAPES}"))
}

/// Parses a name, which may also be a number.
fn parse_name(value: &RawValue) -> Parsed<'_, Name> {
    let text = if value.get().bytes().all(|byte| byte.is_ascii_digit()) {
        value.get().to_owned()
    } else {
        string(value, "the name")?
    };

    Name::new(&text).map_err(|error| {
        let fixed = text.split([' ', ',']).collect::<Vec<_>>().join("-");
        let hint = Name::new(&fixed).map_or_default(|name| format!("; write \"{name}\""));
        wrong(value, format!("{error}{hint}"))
    })
}

/// The address of `node`. Without a `port` field, the host must include the port.
fn parse_address<'a>(
    node: &'a RawValue,
    host: &'a RawValue,
    port: Option<&'a RawValue>,
) -> Parsed<'a, Address> {
    let text = string(host, "the host")?;
    let place = without_scheme(&text);
    let Some(port) = port else {
        if !Address::has_port(place) && Address::parse(place).is_ok() {
            return Err(if node.get().starts_with('"') {
                wrong(host, format!("{text:?} has no port; write \"{place}:7001\""))
            } else {
                missing(node, "port")
            });
        }
        return Address::parse(place).map_err(|error| wrong(host, error));
    };

    if !place.starts_with('[') && Address::has_port(place) {
        return Err(wrong(host, format!("{text:?} contains a port; move it to \"port\"")));
    }

    let host = Host::parse_column(place).map_err(|error| wrong(host, error))?;
    let hint = "use a number from 1 to 65535, such as \"port\": 7001";
    let invalid = |_| wrong(port, format!("{} is not a port; {hint}", port.get()));
    Ok(Address { host, port: parse_port(unquoted(port)).map_err(invalid)? })
}

fn string<'a>(value: &'a RawValue, what: &str) -> Parsed<'a, String> {
    if value.get().starts_with('"') {
        decode(value, "text")
    } else {
        Err(wrong(value, format!("{what} must be a string in quotes")))
    }
}

/// Decodes a value. Its syntax is valid, so only a bad escape or too much nesting fails.
fn decode<'a, T: Deserialize<'a>>(value: &'a RawValue, what: &str) -> Parsed<'a, T> {
    serde_json::from_str(value.get())
        .map_err(|error| wrong(value, format!("this is not {what}: {error}")))
}

fn wrong(value: &RawValue, reason: impl Into<String>) -> Mistake<'_> {
    Mistake::new(value.get(), reason)
}

/// Converts a syntax error. The parser counts columns in bytes, and may report column 0.
fn syntax<'a>(json: &'a str, error: &serde_json::Error) -> Mistake<'a> {
    let text = error.to_string();
    // `ParseError` prints the position itself.
    let reason = text.split(" at line ").next().unwrap_or(&text);

    let before = json.split_inclusive('\n').take(error.line().saturating_sub(1));
    let start: usize = before.map(str::len).sum();
    let line = json[start..].lines().next().unwrap_or_default();
    let rest = &json[start + line.floor_char_boundary(error.column().saturating_sub(1))..];

    if rest.starts_with(QUOTES) {
        return Mistake::new(rest, "the closing quote is missing in this line");
    }
    Mistake::new(rest, format!("this is not JSON: {reason}"))
}

/// Removes the quotes around a number, and the `.0` that spreadsheets append.
fn unquoted(value: &RawValue) -> &str {
    let text = value.get().trim_matches('"').trim();
    text.strip_suffix(".0").unwrap_or(text)
}

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::shown;

    #[test]
    fn lists_and_maps_are_parsed() {
        for text in [
            r#" [{"name": "p2", "host": "127.0.0.1", "port": 7002},
                 {"port": 7001, "host": "localhost", "name": "p1"}] "#,
            r#"{"p2": "127.0.0.1:7002", "p1": "localhost:7001"}"#,
            r#"{"p2": {"host": "127.0.0.1", "port": 7002}, "p1": {"host": "localhost", "port": 7001}}"#,
        ] {
            assert_eq!(shown(parse(text)), "p2 127.0.0.1:7002, p1 localhost:7001", "{text}");
        }
        let ipv6 = r#"{"a": {"host": "::1", "port": 1}, "b": {"host": "[::1]", "port": 2}, "\u0063": "[::1]:3"}"#;
        assert_eq!(shown(parse(ipv6)), "a [::1]:1, b [::1]:2, c [::1]:3");
    }

    #[test]
    fn field_variants_are_parsed() {
        for text in [
            r#"[{"id": "p1", "addr": "127.0.0.1:7001"}, {"id": "p2", "addr": "localhost:7002"}]"#,
            r#"[{"Name": "p1", "IP": "127.0.0.1", "Port": "7001"},
                {"NAME": "p2", "IP": "localhost", "PORT": 7002.0}]"#,
            r#"[{"id": 1, "name": "p1", "url": "http://127.0.0.1:7001/"},
                {"id": 2, "name": "p2", "url": "http://localhost:7002", "role": {"leader": true}}]"#,
            r#"{"version": 1, "peers": [{"name": "p1", "address": "127.0.0.1", "port": 7001},
                                         {"name": "p2", "address": "localhost", "port": 7002}]}"#,
            r#"{"$schema": "http://json/x", "at": "12:05 h", "peers": {"p1": "127.0.0.1:7001", "p2": "localhost:7002"}}"#,
            r#"{"nodes": {"p1": "127.0.0.1:7001", "p2": "localhost:7002"}, "clients": ["c"]}"#,
            r#"{"p1": ["127.0.0.1", 7001], "p2": {"ip": "localhost", "port": "7002", "os": "Linux"}}"#,
            r#"[["p1", "127.0.0.1", 7001], ["p2", "localhost:7002"]]"#,
            r#"[{"p1": "127.0.0.1:7001"}, {"p2": "localhost:7002"}]"#,
            "{“p1”: “127.0.0.1:7001”, “p2”: “localhost:7002”}",
            "{'p1': '127.0.0.1:7001', # the first\n 'p2': 'localhost:7002',}",
        ] {
            assert_eq!(shown(parse(text)), "p1 127.0.0.1:7001, p2 localhost:7002", "{text}");
        }
        let nameless = shown(parse(r#"["127.0.0.1:7001", "[::1]:7002"]"#));
        assert_eq!(nameless, "127.0.0.1:7001 127.0.0.1:7001, [::1]:7002 [::1]:7002");
        assert_eq!(shown(parse(r#"[{"id": 1, "host": "h", "port": 1}]"#)), "1 h:1");
    }

    #[test]
    fn errors_have_position_and_reason() {
        for (text, line, column, reason) in [
            ("[", 1, 1, "not JSON"),
            ("{\"p1\": \"h:1\"}\n x", 2, 2, "not JSON"),
            ("7", 1, 1, "not a list of addresses"),
            (" \"p1\"", 1, 2, "not a list of addresses"),
            ("{\"p1\": \"h:1\"\n \"p2\" 3}", 2, 7, "not JSON"),
            ("{\"a\": [\"h:1\"], \"b\": [\"h:2\"]}", 1, 7, "call the right one \"peers\""),
            ("{\"p1\": \"h:1\", \"more\": [\"h:2\"]}", 1, 23, "the address of more must be"),
            (r#"{"more": ["h:2"], "p1": {"ip": "h"}}"#, 1, 10, "the address of more must be"),
            ("{'p1': 'h:7001\n 'p2': 'h:7002'}", 1, 8, "closing quote is missing"),
            ("{'p1': 'h:7001', 'p2': ‘h:7002\n}", 1, 24, "closing quote is missing"),
            ("{\"p1\": \"h:7001\n}", 1, 14, "not JSON"),
            ("{\"p1\": \"ä", 1, 9, "not JSON"),
            ("[]", 1, 1, "lists no addresses"),
            ("{}", 1, 1, "lists no addresses"),
            ("[7]", 1, 2, "not an object with"),
            ("[{\"name\": \"p1\", \"host\": \"h\"}]", 1, 2, "\"port\" is missing"),
            ("[{\"name\": \"p1\", \"port\": 1}]", 1, 2, "\"host\" is missing"),
            ("[{\"name\":\"a\",\"name\":\"b\",\"host\":\"h\",\"port\":1}]", 1, 14, "twice"),
            ("[{\"name\":\"a\",\"host\":\"h\",\"port\":0}]", 1, 32, "0 is not a port"),
            ("[{\"name\":\"a\",\"host\":\"h\",\"port\":65536}]", 1, 32, "65536 is not a port"),
            ("[{\"name\":\"a\",\"host\":\"h\",\"port\":1.5}]", 1, 32, "1.5 is not a port"),
            ("[{\"name\":\"a\",\"host\":\"h\",\"port\":-1}]", 1, 32, "-1 is not a port"),
            ("[{\"name\":\"a\",\"host\":7,\"port\":1}]", 1, 21, "host must be a string"),
            ("[{\"name\":\"a\",\"host\":\"h:2\",\"port\":1}]", 1, 21, "move it to \"port\""),
            ("[{\"name\":\"a\",\"host\":\"\",\"port\":1}]", 1, 21, "host is missing"),
            ("[{\"name\":\"a b\",\"host\":\"h\",\"port\":1}]", 1, 10, "cannot contain"),
            ("[{\"name\":null,\"host\":\"h\",\"port\":1}]", 1, 10, "name must be a string"),
            ("{\"\": \"h:1\"}", 1, 2, "cannot be empty"),
            ("{\"p1\": 7}", 1, 8, "must be"),
            ("{\"p1\": \"h\"}", 1, 8, "has no port"),
            ("{\"p1\": \"h:x\"}", 1, 8, "not a port"),
            ("{\"p1\": \"::1:7001\"}", 1, 8, "brackets"),
            ("{\"p1\": {\"host\": \"h\"}}", 1, 8, "\"port\" is missing"),
            ("{\"p1\": \"a:1\",\n \"p1\": \"b:1\"}", 2, 2, "the name p1 is used twice"),
            ("{\"p1\": \"a:1\", \"p\\u0031\": \"b:1\"}", 1, 15, "the name p1 is used twice"),
            ("{\"p1\": \"a:1\", \"p2\": \"A:1\"}", 1, 21, "already the address of p1"),
            ("{\"p1\": \"ä:1\"}", 1, 8, "xn--"),
            ("{\"ä\": \"h:1\", 7}", 1, 14, "not JSON"),
        ] {
            let wrong = parse(text).unwrap_err();
            assert_eq!((wrong.line, wrong.column), (line, column), "{text:?}: {wrong}");
            assert!(wrong.reason.contains(reason), "{text:?}: {wrong}");
        }
        assert!(parse(&"[".repeat(100_000)).is_err(), "deep nesting is refused");
    }
}
