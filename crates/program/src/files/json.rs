//! Parses JSON that lists nodes: a list of objects or addresses, or a map from names to addresses.
//! Either may be nested in another object. The JSON may have comments, single quotes, and missing or surplus commas.

use super::{
    Entry, Mistake, ParseError, Peer, columns::Columns, content, port, without_duplicates,
};
use jsonc_parser::{
    CollectOptions, ParseOptions,
    ast::{Object, ObjectProp, Value},
    common::Ranged,
    parse_to_ast,
};
use roundelay::Name;
use roundelay_client::address::{Address, Host, without_scheme};
use std::collections::HashSet;

const SHAPES: &str = "write [{\"name\": \"p1\", \"host\": \"127.0.0.1\", \"port\": 7001}] or {\"p1\": \"127.0.0.1:7001\"}";
/// The preferred keys of the list, if an object has several candidates.
const LISTS: [&str; 6] = ["peers", "nodes", "machines", "members", "hosts", "servers"];

/// Errors have the byte offset of their value.
type Parsed<T> = super::Parsed<T, usize>;

/// The fields that describe a node.
struct Parts<'a> {
    name: Option<&'a Value<'a>>,
    host: Option<&'a Value<'a>>,
    port: Option<&'a Value<'a>>,
}

/// Parses JSON that lists nodes.
pub(super) fn parse(text: &str) -> Result<Vec<Peer>, ParseError> {
    let json = content(text);
    let start = text.substr_range(json).map_or(0, |place| place.start);

    let peers = parse_to_ast(json, &CollectOptions::default(), &ParseOptions::default())
        .map_err(|error| syntax(&error))
        .and_then(|parsed| parsed.value.as_ref().map_or(Ok(Vec::new()), peers))
        .map_err(|Mistake { at, reason }| ParseError::at(text, start + at, reason))?;
    if peers.is_empty() {
        return Err(ParseError::at(text, 0, format!("the file lists no addresses; {SHAPES}")));
    }
    Ok(peers)
}

fn peers(whole: &Value<'_>) -> Parsed<Vec<Peer>> {
    let entries: Parsed<Vec<_>> = match find_list(whole)? {
        Value::Array(list) => list.elements.iter().map(list_entry).collect(),
        Value::Object(map) => map.properties.iter().map(map_entry).collect(),
        other => Err(wrong(other, format!("this is not a list of addresses; {SHAPES}"))),
    };
    without_duplicates(entries?)
}

/// The value that lists the nodes: the whole document, or one of its fields.
fn find_list<'a>(whole: &'a Value<'a>) -> Parsed<&'a Value<'a>> {
    let Value::Object(object) = whole else { return Ok(whole) };

    let mut lists = Vec::new();
    for ObjectProp { name, value, .. } in &object.properties {
        if is_address(value)? {
            // The document is a map of nodes, so a list in it is reported as a bad address.
            return Ok(whole);
        }
        if is_list(value)? {
            let key = name.as_str().to_lowercase();
            if lists.iter().any(|(other, _)| *other == key) {
                return Err(wrong(name, format!("{:?} is given twice", name.as_str())));
            }
            lists.push((key, value));
        }
    }

    match (lists.iter().find(|(key, _)| LISTS.contains(&key.as_str())), &*lists) {
        (Some((_, list)), _) | (None, [(_, list)]) => Ok(list),
        (None, []) => Ok(whole),
        (None, [(_, first), ..]) => {
            let keys: Vec<&str> = lists.iter().map(|(key, _)| key.as_str()).collect();
            let text = "could each be the list of addresses; call the right one \"peers\"";
            Err(wrong(*first, format!("{} {text}", keys.join(", "))))
        }
    }
}

/// Whether a field is the address of a node.
fn is_address(value: &Value<'_>) -> Parsed<bool> {
    Ok(match value {
        Value::StringLit(text) => Address::is_complete(&text.value),
        Value::Array(list) => {
            matches!(&*list.elements, [Value::StringLit(_), Value::NumberLit(number)] if port(number.value).is_ok())
        }
        Value::Object(object) => parts(object)?.host.is_some(),
        _ => false,
    })
}

/// Whether a field holds nodes, and not the address of one.
fn is_list(value: &Value<'_>) -> Parsed<bool> {
    Ok(match value {
        // ["127.0.0.1", 7001] is an address.
        Value::Array(list) => !list.elements.iter().any(|item| item.as_number_lit().is_some()),
        Value::Object(object) => {
            let Parts { host, port, .. } = parts(object)?;
            host.is_none() && port.is_none() && !object.properties.is_empty()
        }
        _ => false,
    })
}

/// An entry of a list: an object, an address, or `[name, host, port]`.
fn list_entry(item: &Value<'_>) -> Parsed<Entry<usize>> {
    let (name, host, port) = match item {
        Value::StringLit(_) => (None, item, None),
        Value::Array(list) => match &*list.elements {
            [name, host, port] => (Some(name), host, Some(port)),
            [host, port] if parse_port(port).is_ok() => (None, host, Some(port)),
            [name, host] => (Some(name), host, None),
            _ => return Err(wrong(item, format!("this is not a valid entry; {SHAPES}"))),
        },
        Value::Object(object) => match (parts(object)?, &*object.properties) {
            (Parts { name, host: Some(host), port }, _) => (name, host, port),
            (_, [field]) => return map_entry(field),
            _ => return Err(missing(item, "host")),
        },
        _ => {
            let reason = "this is not an object with \"name\", \"host\" and \"port\"";
            return Err(wrong(item, format!("{reason}; {SHAPES}")));
        }
    };

    let address = parse_address(item, host, port)?;
    let name_at = name.unwrap_or(host).start();
    let name = match name {
        Some(Value::NumberLit(number)) if number.value.bytes().all(|it| it.is_ascii_digit()) => {
            parse_name(number.value, name_at)?
        }
        Some(name) => parse_name(string(name, "the name")?, name_at)?,
        None => parse_name(&address.to_string(), name_at)?,
    };
    Ok(Entry { peer: Peer { name, address }, name_at, address_at: host.start() })
}

/// An entry of a map: a name, and `"host:port"`, `{"host", "port"}` or `["host", port]`.
fn map_entry(ObjectProp { name: key, value, .. }: &ObjectProp<'_>) -> Parsed<Entry<usize>> {
    let name = parse_name(key.as_str(), key.start())?;
    let (host, port) = match value {
        Value::StringLit(_) => (value, None),
        Value::Array(list) if let [host, port] = &*list.elements => (host, Some(port)),
        Value::Object(object) => {
            let Parts { host, port, .. } = parts(object)?;
            (host.ok_or_else(|| missing(value, "host"))?, port)
        }
        _ => {
            let hint = format!("write \"{name}\": \"127.0.0.1:7001\"");
            let reason = format!("the address of {name} must be \"host:port\"; {hint}");
            return Err(wrong(value, reason));
        }
    };

    let peer = Peer { name, address: parse_address(value, host, port)? };
    Ok(Entry { peer, name_at: key.start(), address_at: value.start() })
}

/// Finds the fields of a node by their labels, and ignores all others.
fn parts<'a>(object: &'a Object<'a>) -> Parsed<Parts<'a>> {
    let mut seen = HashSet::new();
    for ObjectProp { name, .. } in &object.properties {
        let label = name.as_str();
        if !seen.insert(label) {
            return Err(wrong(name, format!("{label:?} is given twice")));
        }
    }

    let labels = object.properties.iter().map(|field| field.name.as_str());
    let Columns { name, address, port } = Columns::find(labels);
    let value = |column: Option<usize>| column.map(|column| &object.properties[column].value);
    Ok(Parts { name: value(name), host: value(address), port: value(port) })
}

fn missing(object: &Value<'_>, field: &str) -> Mistake<usize> {
    wrong(object, format!("{field:?} is missing; {SHAPES}"))
}

fn parse_name(text: &str, at: usize) -> Parsed<Name> {
    Name::new(text).map_err(|error| {
        let fixed = text.replace([' ', ','], "-");
        let hint = Name::new(&fixed).map_or_default(|name| format!("; write \"{name}\""));
        Mistake::new(at, format!("{error}{hint}"))
    })
}

/// The address of `node`. Without a `port` field, the host must include the port.
fn parse_address(node: &Value<'_>, host: &Value<'_>, port: Option<&Value<'_>>) -> Parsed<Address> {
    let text = string(host, "the host")?;
    let place = without_scheme(text);
    let Some(port) = port else {
        if !Address::has_port(place) && Address::parse(place).is_ok() {
            return Err(match node {
                Value::StringLit(_) => {
                    wrong(host, format!("{text:?} has no port; write \"{place}:7001\""))
                }
                _ => missing(node, "port"),
            });
        }
        return Address::parse(place).map_err(|error| wrong(host, error));
    };

    if !place.starts_with('[') && Address::has_port(place) {
        return Err(wrong(host, format!("{text:?} contains a port; move it to \"port\"")));
    }

    let host = Host::parse_column(place).map_err(|error| wrong(host, error))?;
    Ok(Address { host, port: parse_port(port)? })
}

/// Parses a port, which may also be in quotes.
fn parse_port(value: &Value<'_>) -> Parsed<u16> {
    let (parsed, shown) = match value {
        Value::NumberLit(number) => (port(number.value).ok(), number.value.into()),
        Value::StringLit(text) => (port(text.value.trim()).ok(), format!("{:?}", text.value)),
        _ => (None, "this".into()),
    };

    let hint = "use a number from 1 to 65535, such as \"port\": 7001";
    parsed.ok_or_else(|| wrong(value, format!("{shown} is not a port; {hint}")))
}

fn string<'a>(value: &'a Value<'_>, what: &str) -> Parsed<&'a str> {
    match value {
        Value::StringLit(text) => Ok(&text.value),
        _ => Err(wrong(value, format!("{what} must be a string in quotes"))),
    }
}

fn wrong(value: &impl Ranged, reason: impl Into<String>) -> Mistake<usize> {
    Mistake::new(value.start(), reason)
}

fn syntax(error: &jsonc_parser::errors::ParseError) -> Mistake<usize> {
    let cause = error.kind().to_string().to_lowercase();
    let rules = "quotes are straight and come in pairs, and a comment begins with //";
    Mistake::new(error.range().start, format!("this is not JSON: {cause}; {rules}"))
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
            "{p1: \"127.0.0.1:7001\" /* ] */ p2: \"localhost:7002\"}",
            "{'p1': '127.0.0.1:7001', // the first\n 'p2': 'localhost:7002',}",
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
            ("{\"p1\": “h:7001”}", 1, 8, "quotes are straight"),
            ("# ring\n{\"p1\": \"h:7001\" # mine\n}", 2, 17, "a comment begins with //"),
            ("{\"p1\": \"h:7001\n}", 1, 15, "come in pairs"),
            ("{\"p1\": \"ä", 1, 8, "unterminated string"),
            ("{\"peers\": [\"h:1\"], \"peers\": [\"h:2\"]}", 1, 20, "given twice"),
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
            ("{\"ä\": \"h:1\", 7}", 1, 15, "not JSON"),
        ] {
            let wrong = parse(text).unwrap_err();
            assert_eq!((wrong.line, wrong.column), (line, column), "{text:?}: {wrong}");
            assert!(wrong.reason.contains(reason), "{text:?}: {wrong}");
        }
        assert!(parse(&"[".repeat(100_000)).is_err(), "deep nesting is refused");
    }
}
