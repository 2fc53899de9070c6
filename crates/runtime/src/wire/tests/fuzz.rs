//! Fuzz tests of both decoders. `make fuzz` runs more cases, with new seeds.

use super::*;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

#[derive(Clone)]
struct Field {
    number: u32,
    wire_type: WireType,
    /// The encoded value, without a length.
    value: Vec<u8>,
}

fn split(mut bytes: &[u8]) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let mut value = bytes;
        skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
        if wire_type == WireType::LengthDelimited {
            decode_varint(&mut value).ok()?;
        }

        fields.push(Field { number, wire_type, value: value.strip_suffix(bytes)?.to_vec() });
    }

    Some(fields)
}

fn join(fields: &[Field]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Field { number, wire_type, value } in fields {
        encode_key(*number, *wire_type, &mut bytes);
        if *wire_type == WireType::LengthDelimited {
            encode_varint(value.len() as u64, &mut bytes);
        }
        bytes.extend_from_slice(value);
    }

    bytes
}

/// Changes one field at any depth. All lengths stay correct, so that the change reaches the decoder of the
/// inner message.
fn edit(bytes: &[u8], random: &mut Random) -> Vec<u8> {
    let Some(mut fields) = split(bytes).filter(|fields| !fields.is_empty()) else {
        return random.corrupt(bytes);
    };

    let count = fields.len();
    let at = random.below(count);
    let Field { number, wire_type, value } = &mut fields[at];
    if *wire_type == WireType::LengthDelimited && random.below(4) > 0 {
        *value = edit(value, random);
        return join(&fields);
    }

    match (random.below(6), *wire_type) {
        (0 | 1, _) => drop(fields.remove(at)),
        (2, _) => fields.insert(at, fields[at].clone()),
        (3, _) => fields.swap(at, (at + 1) % count),
        (4, _) => *number = 1 + random.below(20) as u32,
        (_, WireType::Varint) => {
            let next = decode_varint(&mut &value[..]).unwrap().wrapping_add(1);
            value.clear();
            encode_varint(random.pick(&[0, 1, 63, 64, 1 << 16, 1 << 32, u64::MAX, next]), value);
        }
        (_, WireType::LengthDelimited) => value.clear(),
        _ => value.fill(0xff),
    }

    join(&fields)
}

#[test]
fn fuzz_edited_messages_are_safe() {
    check(5_000, |random| {
        let mut bytes = encode(&random.message()).to_vec();
        for _ in 0..=random.below(3) {
            bytes = edit(&bytes, random);
        }

        assert_safe(bytes.into());
    });
}
