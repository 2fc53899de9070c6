//! Long lists are refused before they need memory.

use super::{
    super::elements::{Content, ELEMENTS_MAX, MESSAGE},
    *,
};
use std::{collections::BTreeMap, path::Path};

/// Creates a message with `count` empty elements in the last of these nested fields.
fn empties(path: &[u32], count: usize) -> Bytes {
    let field = |content: Vec<u8>, number: &u32| {
        let mut field = Vec::new();
        prost::encoding::bytes::encode(*number, &content, &mut field);
        field
    };

    let (innermost, outer) = path.split_last().unwrap();
    outer.iter().rfold(field(Vec::new(), innermost).repeat(count), field).into()
}

#[test]
fn too_many_elements_are_refused() {
    let refused = Err(WireError::Field("number of elements"));
    // Messages that arrive in parts may be larger than `decode` allows.
    let whole = |path: &[u32], count| parse(empties(path, count)).map(|_| None);

    // Rumors and their topics, digests, ranges, members, catch-up chunks, paths, and changes of holds.
    let of_gossip = [[5, 18, 4], [5, 18, 5], [5, 7, 1], [5, 8, 1], [5, 11, 2]];
    for path in of_gossip.into_iter().chain([[4, 10, 1], [2, 1, 4], [15, 2, 2]]) {
        assert_eq!(whole(&path, ELEMENTS_MAX + 1), refused, "{path:?}");
        assert_eq!(decode(empties(&path, ELEMENTS_MAX + 1)), refused, "{path:?}");
        assert_ne!(decode(empties(&path, 300)), refused, "{path:?}");
    }

    // Tokens in reports and decisions, which may be as many as there are locks.
    for path in [&[6, 5, 3, 4, 1][..], &[6, 9, 3, 1]] {
        assert_eq!(whole(path, 1 << 20), refused, "{path:?}");
        assert_ne!(whole(path, ELEMENTS_MAX + 1), refused, "{path:?}");
    }
}

#[test]
fn too_many_messages_are_refused() {
    let unusual = [&[0x10, 7][..], &[0x0a, 0].repeat(1 << 20)].concat();
    let refused = WireError::Field("number of messages");
    assert_eq!(messages(unusual.into()).next(), Some(Err(refused)));
}

/// Compares the table with the protocol file. Lists of `fixed64` need no more memory than their encoding.
#[test]
fn all_lists_of_the_protocol_are_counted() {
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("proto");
    let compiled = protox::compile([home.join("roundelay.proto")], [home]).unwrap();
    let types = compiled.file.iter().flat_map(|file| &file.message_type);
    let types: BTreeMap<String, _> =
        types.map(|message| (format!(".roundelay.v1.{}", message.name()), message)).collect();

    let mut open = vec![(".roundelay.v1.Message", MESSAGE)];
    let mut lists_seen = 0;
    while let Some((name, lists)) = open.pop() {
        for field in &types[name].field {
            let is_list = field.label().as_str_name() == "LABEL_REPEATED";
            lists_seen += u32::from(is_list);

            let entry = lists.iter().find(|(number, _)| *number == field.number().cast_unsigned());
            let content = entry.map(|(_, content)| *content);
            let has_numbers = matches!(content, Some(Content::Numbers | Content::Slots));
            let has_items = matches!(content, Some(Content::Items(_)));

            let place = format!("{name}.{}", field.name());
            match field.r#type().as_str_name() {
                "TYPE_MESSAGE" => {
                    assert!(has_items || !is_list, "{place}");
                    let Content::Items(inner) = content.unwrap_or(Content::Items(&[])) else {
                        panic!("{place} is no list of numbers");
                    };
                    open.push((field.type_name(), inner));
                }
                "TYPE_STRING" | "TYPE_BYTES" => assert_eq!(has_items, is_list, "{place}"),
                "TYPE_FIXED64" => assert!(content.is_none(), "{place}"),
                _ => assert_eq!(has_numbers, is_list, "{place}"),
            }
        }
    }

    assert!(lists_seen > 30, "{lists_seen}");
}
