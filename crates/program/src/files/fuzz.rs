//! Fuzz tests of the lists of nodes.

use super::{Peer, parse, text};
use roundelay::Name;
use roundelay_client::address::Address;
use roundelay_fuzz::{Random, check};
use serde_json::{Value, json};

/// Pieces that have a meaning to one of the parsers.
const PIECES: &[&str] = &[
    "p1", "ü", "h", "10.0.0.1", "::1", "[::1]", "7001", "7001.0", "http://", "name", "host",
    "port", "peers", "sep=", " ", " ", "\t", "\n", "\n", "\r", "\u{a0}", "\u{feff}", "\u{200b}",
    ",", ";", ":", "=", "#", "/", "//", "/*", "*/", "```", "\\", "\"", "'", "`", "“", "”", "„",
    "‘", "’", "[", "]", "{", "}",
];

fn peers(random: &mut Random) -> Vec<Peer> {
    let peer = |number: usize| {
        let name = format!("{}{number}", random.pick(&["p", "web-", "büro.", "節點"]));
        let host = random.pick(&["10.0.0.1", "[::1]", "localhost", "db.example.org"]);
        let address = format!("{host}:{}", 1000 * number + random.below(1000));
        Peer { name: Name::new(&name).unwrap(), address: Address::parse(&address).unwrap() }
    };
    let mut peers: Vec<Peer> = (1..=4).map(peer).collect();
    peers.truncate(1 + random.below(4));
    peers
}

/// Writes one line per node, as an editor or a spreadsheet would.
fn as_lines(peers: &[Peer], random: &mut Random) -> String {
    let separator = random.pick(&[" ", "  ", "\t", ",", ", ", ";"]);
    let end = random.pick(&["\n", "\r\n", "\r", "\n\n", " # p9 h 1\n"]);
    let quote = random.pick(&["", "", "\""]);
    let line =
        |cells: [&str; 3]| cells.map(|cell| format!("{quote}{cell}{quote}")).join(separator) + end;

    let mut text =
        if random.below(2) == 0 { line(["name", "host", "port"]) } else { String::new() };
    for Peer { name, address } in peers {
        text += &line([name.as_str(), &address.host.to_string(), &address.port.to_string()]);
    }
    text
}

fn as_json(peers: &[Peer], random: &mut Random) -> Value {
    let object = |Peer { name, address }: &Peer| json!({"name": name.as_str(), "host": address.host.to_string(), "port": address.port});
    let list = match random.below(2) {
        0 => peers.iter().map(object).collect(),
        _ => {
            peers.iter().map(|peer| json!([peer.name.as_str(), peer.address.to_string()])).collect()
        }
    };
    if random.below(2) == 0 { json!({"peers": list, "version": 1}) } else { list }
}

/// Writes JSON with the mistakes that people make: single quotes, comments, and wrong commas.
fn mistyped(value: &Value, random: &mut Random) -> String {
    let (open, items, close): (_, Vec<String>, _) = match value {
        Value::String(text) => {
            let quote = random.pick(&['"', '\'']);
            return format!("{quote}{text}{quote}");
        }
        Value::Array(items) => {
            ('[', items.iter().map(|item| mistyped(item, random)).collect(), ']')
        }
        Value::Object(fields) => {
            let field = |(key, value): (&String, _)| {
                format!("{}: {}", mistyped(&json!(key), random), mistyped(value, random))
            };
            ('{', fields.iter().map(field).collect(), '}')
        }
        other => return other.to_string(),
    };

    let gaps =
        [",", ", ", ",\r\n", " ", "\n", ", // it's \"x\"\n", " // ü,\n", ", /* ] */", ",\u{a0}"];
    let mut text = open.to_string();
    for item in items {
        text += &item;
        text += random.pick(&gaps);
    }
    format!("{text}{close}")
}

/// Inserts pieces, and removes characters.
fn edited(text: &str, random: &mut Random) -> String {
    let mut text = text.to_owned();
    for _ in 0..=random.below(3) {
        let start = text.floor_char_boundary(random.below(text.len() + 1));
        let end = text.floor_char_boundary(start + random.below(4));
        text.replace_range(start..end, &random.text(2, PIECES));
    }
    text
}

fn any_text(random: &mut Random) -> String {
    let peers = peers(random);
    match random.below(3) {
        0 => edited(&as_lines(&peers, random), random),
        1 => edited(&mistyped(&as_json(&peers, random), random), random),
        _ => random.text(14, PIECES),
    }
}

#[test]
fn fuzz_lines_keep_their_nodes() {
    check(500, |random| {
        let peers = peers(random);
        let text = as_lines(&peers, random);
        assert_eq!(parse(&text, None), Ok(peers), "{text:?}");
    });
}

#[test]
fn fuzz_mistyped_json_keeps_its_nodes() {
    check(500, |random| {
        let peers = peers(random);
        let typed = mistyped(&as_json(&peers, random), random);
        assert_eq!(parse(&typed, None), Ok(peers), "{typed:?}");
    });
}

#[test]
fn fuzz_other_columns_change_no_node() {
    check(1_000, |random| {
        let peers = peers(random);
        let mut options = csv::WriterBuilder::new();
        let mut table = options.delimiter(random.pick(b",;\t")).from_writer(Vec::new());

        table.write_record(["name", "location", "host", "port", "remark"]).unwrap();
        for Peer { name, address } in &peers {
            let host = address.host.to_string();
            let port = address.port.to_string();
            let [location, remark] = [(); 2].map(|()| random.text(6, PIECES));
            table.write_record([name.as_str(), &location, &host, &port, &remark]).unwrap();
        }

        let text = String::from_utf8(table.into_inner().unwrap()).unwrap();
        assert_eq!(parse(&text, None), Ok(peers), "{text:?}");
    });
}

#[test]
fn fuzz_any_text_yields_nodes_or_a_position() {
    check(3_000, |random| {
        let text = any_text(random);
        match parse(&text, random.pick(&[None, Some("p1"), Some("name")])) {
            Ok(peers) => {
                let node = |peer: &Peer| {
                    json!([peer.name.as_str(), peer.address.host.to_string(), peer.address.port])
                };
                let json = peers.iter().map(node).collect::<Value>().to_string();
                assert_eq!(parse(&json, None), Ok(peers), "{text:?}");
            }
            Err(error) => {
                let line = text
                    .split(if text.contains('\n') { &['\n'][..] } else { &['\r'] })
                    .nth(error.line - 1);
                let columns =
                    if error.line == 1 { text.len() } else { line.unwrap().chars().count() };
                assert!(
                    error.column <= columns + 1 && !error.reason.is_empty(),
                    "{text:?}: {error}"
                );
            }
        }
    });
}

#[test]
fn fuzz_encodings_keep_the_text() {
    check(500, |random| {
        let original = any_text(random);
        let marked = format!("\u{feff}{original}");
        let bytes: Vec<u8> = match random.below(3) {
            0 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            1 => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            _ => marked.into(),
        };
        assert_eq!(text(&bytes).as_deref(), Ok(&*original));

        let damaged = random.corrupt(&bytes);
        if let Err(error) = text(&damaged) {
            assert!(error.reason.ends_with("as UTF-8"), "{error}");
        }
    });
}
