//! Fuzz tests of both decoders. `make fuzz` runs more cases, with new seeds.

use super::*;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

#[derive(Clone)]
struct Field {
    number: u32,
    value: Value,
}

#[derive(Clone)]
enum Value {
    Number(u64),
    Fixed([u8; 8]),
    Bytes(Vec<u8>),
}

/// Splits encoded bytes into fields. No message has fields of 32 bits.
fn split(mut bytes: &[u8]) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let value = match wire_type {
            WireType::Varint => Value::Number(decode_varint(&mut bytes).ok()?),
            WireType::SixtyFourBit => {
                let (value, rest) = bytes.split_first_chunk()?;
                bytes = rest;
                Value::Fixed(*value)
            }
            WireType::LengthDelimited => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                let (value, rest) = bytes.split_at_checked(length)?;
                bytes = rest;
                Value::Bytes(value.to_vec())
            }
            _ => return None,
        };
        fields.push(Field { number, value });
    }
    Some(fields)
}

fn join(fields: &[Field]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Field { number, value } in fields {
        match value {
            Value::Number(value) => {
                encode_key(*number, WireType::Varint, &mut bytes);
                encode_varint(*value, &mut bytes);
            }
            Value::Fixed(value) => {
                encode_key(*number, WireType::SixtyFourBit, &mut bytes);
                bytes.extend_from_slice(value);
            }
            Value::Bytes(value) => {
                encode_key(*number, WireType::LengthDelimited, &mut bytes);
                encode_varint(value.len() as u64, &mut bytes);
                bytes.extend_from_slice(value);
            }
        }
    }
    bytes
}

/// Changes one field at any depth. All lengths stay correct, so that the change reaches the decoder of the
/// inner message.
fn edit(bytes: &[u8], random: &mut Random) -> Vec<u8> {
    let Some(mut fields) = split(bytes).filter(|fields| !fields.is_empty()) else {
        let mut bytes = bytes.to_vec();
        if !bytes.is_empty() {
            let at = random.below(bytes.len());
            bytes[at] = random.byte();
        }
        return bytes;
    };
    let count = fields.len();
    let at = random.below(count);
    if let Value::Bytes(inner) = &mut fields[at].value
        && random.below(4) > 0
    {
        *inner = edit(inner, random);
        return join(&fields);
    }
    match random.below(6) {
        0 | 1 => drop(fields.remove(at)),
        2 => fields.insert(at, fields[at].clone()),
        3 => fields.swap(at, (at + 1) % count),
        4 => fields[at].number = 1 + random.below(20) as u32,
        _ => match &mut fields[at].value {
            Value::Number(value) => {
                *value =
                    random.pick(&[0, 1, 63, 64, 1 << 16, 1 << 32, u64::MAX, value.wrapping_add(1)]);
            }
            Value::Fixed(value) => *value = [0xff; 8],
            Value::Bytes(value) => value.clear(),
        },
    }
    join(&fields)
}

#[test]
fn fuzz_edited_messages_are_safe() {
    check(5_000, |random| {
        let bytes = encode(&random.message()).to_vec();
        assert_safe((0..=random.below(3)).fold(bytes, |bytes, _| edit(&bytes, random)).into());
    });
}
