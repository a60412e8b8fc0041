//! Random changes of bytes, lines and JSON values.

use recoup_model::random::{SplitMix64, mixed};
use serde_json::{Value, json};

/// Numbers at the edges of types and limits.
const NUMBERS: [u64; 14] = [
    0,
    1,
    2,
    3,
    7,
    100,
    10_000,
    65_536,
    100_000,
    1 << 31,
    u32::MAX as u64,
    1 << 45,
    i64::MAX as u64,
    u64::MAX,
];
/// Quantities at the edges of types and limits.
const QUANTITIES: &str = "0s 1us 1ms 0.0000001s 1s 168h 169h 5000000h 0/s 0.001/s 100000/s 4294967/s 0% 100% 429496% \
                          0x 42949672x 0B 16Mi 16000000Ti 1bit 0m";
/// YAML syntax, and characters that resemble it.
const SYNTAX: [&str; 36] = [
    "\n---\n", "\n...\n", "\n```\n", "&a ", "*a", "<<: *a", "? ", ": ", "- ", ",", "[", "]", "{", "}", "{}",
    "\"", "'", "|", ">-", " #", "!x ", "!!str ", "~", "\t", "\n", "\r", "  ", "\\", "\0", "\u{a0}",
    "\u{feff}", "“a”", "“", "\u{85}", "\u{2028}", "é",
];

/// Mutates inputs with a seeded random number generator.
pub struct Mutator(SplitMix64);

impl Mutator {
    pub fn new(seed: u64) -> Mutator {
        Mutator(SplitMix64(mixed(seed)))
    }

    /// A number below `end`, or 0.
    pub fn below(&mut self, end: usize) -> usize {
        (self.0.draw() % end.max(1) as u64) as usize
    }

    pub fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }

    /// Overwrites, removes or inserts some bytes, or cuts the rest off.
    pub fn change_bytes(&mut self, bytes: &mut Vec<u8>) {
        let at = self.below(bytes.len());
        let end = (at + self.below(12)).min(bytes.len());
        match self.below(8) {
            0 => bytes[at..end].fill_with(|| self.0.draw() as u8),
            1 => bytes.truncate(at),
            2 => drop(bytes.drain(at..end)),
            3 => drop(bytes.splice(at..end, self.pick(&SYNTAX).bytes())),
            _ => drop(bytes.splice(at..at, self.pick(&SYNTAX).bytes())),
        }
    }

    /// Removes, repeats or moves the entry at that index, or puts one of `others` there.
    pub fn change_list<T: Clone>(&mut self, list: &mut Vec<T>, at: usize, others: &[T]) {
        let to = self.below(list.len());
        match self.below(4) {
            _ if at >= list.len() => {}
            0 => drop(list.remove(at)),
            1 => list.insert(to, list[at].clone()),
            2 => list.swap(at, to),
            _ if others.is_empty() => list.clear(),
            _ => list.insert(at, self.pick(others).clone()),
        }
    }

    /// Changes one part of a value, mostly to one of the same type. `other` provides fields of the same name.
    pub fn change_value(&mut self, value: &mut Value, other: &Value) {
        let path = self.pick(&paths(value)).clone();
        let field =
            |path: &str| path.rsplit('/').find(|part| part.parse::<usize>().is_err()).map(str::to_owned);
        let mut alike = paths(other);
        alike.retain(|one| {
            field(one) == field(&path) && one.ends_with(char::is_numeric) == path.ends_with(char::is_numeric)
        });
        let donor = if alike.is_empty() { None } else { other.pointer(self.pick(&alike).as_str()) };
        let Some(part) = value.pointer_mut(&path) else { return };
        match (self.below(12), part, donor) {
            (0, part, _) => {
                *part = self
                    .pick(&[json!(null), json!([]), json!({}), json!(""), json!(-1), json!(1e300)])
                    .clone()
            }
            (1..=4, part, Some(donor)) => *part = donor.clone(),
            (_, Value::Number(number), _) => *number = (*self.pick(&NUMBERS)).into(),
            (_, Value::Bool(flag), _) => *flag = !*flag,
            (_, Value::String(text), _) if text.starts_with(|c: char| c.is_ascii_digit()) => {
                let all: Vec<&str> = QUANTITIES.split(' ').collect();
                let same = |one: &&str| one.chars().last() == text.chars().last() || one.ends_with('h');
                *text = (*self.pick(&all.into_iter().filter(same).collect::<Vec<_>>())).to_owned();
            }
            (_, Value::String(text), _) => {
                *text = text.chars().take(self.below(text.len())).chain(['é']).collect()
            }
            (_, Value::Array(list), donor) => {
                let at = self.below(list.len());
                self.change_list(list, at, donor.and_then(Value::as_array).map_or(&[], Vec::as_slice));
            }
            (_, Value::Object(fields), _) => {
                let key = fields.keys().nth(self.below(fields.len())).cloned().unwrap_or_default();
                fields.remove(&key);
            }
            (_, Value::Null, _) => {}
        }
    }
}

/// The JSON pointers of a value and of all its parts.
fn paths(value: &Value) -> Vec<String> {
    fn add(value: &Value, path: String, all: &mut Vec<String>) {
        match value {
            Value::Array(list) => {
                list.iter().enumerate().for_each(|(n, one)| add(one, format!("{path}/{n}"), all))
            }
            Value::Object(fields) => {
                fields
                    .iter()
                    .for_each(|(key, one)| add(one, format!("{path}/{}", key.replace('/', "~1")), all));
            }
            _ => {}
        }
        all.push(path);
    }
    let mut all = Vec::new();
    add(value, String::new(), &mut all);
    all
}
