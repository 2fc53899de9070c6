//! Fuzz tests of both decoders. `make fuzz` runs more cases, with new seeds.

use super::*;
use proptest::strategy::ValueTree as _;
use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::Rng;
use std::{env, ops::Range};

#[derive(Clone, Debug)]
struct Field {
    number: u32,
    value: Value,
}

#[derive(Clone, Debug)]
enum Value {
    Number(u64),
    Fixed([u8; 8]),
    Bytes(Vec<u8>),
}

/// Splits encoded bytes into fields. No message has fields of 32 bits.
fn split(mut bytes: &[u8]) -> Option<Vec<Field>> {
    use prost::encoding::{WireType, decode_key, decode_varint};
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
    use prost::encoding::{WireType, encode_key, encode_varint};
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
fn edit(bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut dice = |sides: usize| (rng.next_u64() % sides as u64) as usize;
    let Some(mut fields) = split(bytes).filter(|fields| !fields.is_empty()) else {
        let mut bytes = bytes.to_vec();
        if !bytes.is_empty() {
            let at = dice(bytes.len());
            bytes[at] = dice(256) as u8;
        }
        return bytes;
    };
    let count = fields.len();
    let at = dice(count);
    if let Value::Bytes(inner) = &mut fields[at].value
        && dice(4) > 0
    {
        *inner = edit(inner, rng);
        return join(&fields);
    }
    match dice(6) {
        0 | 1 => drop(fields.remove(at)),
        2 => fields.insert(at, fields[at].clone()),
        3 => fields.swap(at, (at + 1) % count),
        4 => fields[at].number = 1 + dice(20) as u32,
        _ => match &mut fields[at].value {
            Value::Number(value) => {
                *value = [0, 1, 63, 64, 1 << 16, 1 << 32, u64::MAX, value.wrapping_add(1)][dice(8)];
            }
            Value::Fixed(value) => *value = [0xff; 8],
            Value::Bytes(value) => value.clear(),
        },
    }
    join(&fields)
}

/// Prints the seed of a case that fails.
pub(crate) struct Case(pub(crate) u64);

impl Drop for Case {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("to begin with this case: FUZZ_SEED={}", self.0);
        }
    }
}

/// Returns the seeds for this number of cases, or `FUZZ_ROUNDS` times as many, starting at `FUZZ_SEED`.
pub(crate) fn seeds(cases: u64) -> Range<u64> {
    let number = |name, default| {
        env::var(name).map_or(default, |text| text.parse().expect("the variable is a number"))
    };
    let first = number("FUZZ_SEED", 0);
    first..first + cases * number("FUZZ_ROUNDS", 1)
}

#[test]
fn fuzz_edited_messages_are_safe() {
    let strategy = message();
    for seed in seeds(5_000) {
        let _case = Case(seed);
        let mut rng = Rng::seed_from_u64(seed);
        let mut bytes = [0; 32];
        rng.fill_bytes(&mut bytes);
        let test_rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
        let mut runner = TestRunner::new_with_rng(ProptestConfig::default(), test_rng);
        let bytes = encode(&strategy.new_tree(&mut runner).unwrap().current()).to_vec();
        let edits = 1 + rng.next_u64() % 3;
        assert_safe((0..edits).fold(bytes, |bytes, _| edit(&bytes, &mut rng)).into());
    }
}
