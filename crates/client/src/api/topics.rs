//! Topic patterns.

use super::v1::{TopicList, listen_request::Topics};

/// The most topics and patterns of one subscription. Each message is compared with all of them.
const LIST_MAX: usize = 1000;

impl Topics {
    /// Returns the reason if an agent cannot serve these topics.
    pub fn validate(&self) -> Result<(), String> {
        match self {
            Self::Topic(text) | Self::Pattern(text) => super::topic(text).map(drop),
            Self::List(TopicList { topics, patterns }) => {
                if !(1..=LIST_MAX).contains(&(topics.len() + patterns.len())) {
                    return Err(format!(
                        "a subscription can list 1 to {LIST_MAX} topics; use a pattern"
                    ));
                }
                topics.iter().chain(patterns).try_for_each(|text| super::topic(text).map(drop))
            }
        }
    }

    pub fn matches(&self, topic: &str) -> bool {
        match self {
            Self::Topic(wanted) => wanted == topic,
            Self::Pattern(pattern) => matches(pattern, topic),
            Self::List(TopicList { topics, patterns }) => {
                topics.iter().any(|wanted| wanted == topic)
                    || patterns.iter().any(|pattern| matches(pattern, topic))
            }
        }
    }
}

/// Only `*` is special, so a topic that is used as a pattern always matches itself.
fn matches(pattern: &str, topic: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == topic;
    };

    let Some(mut middle) = topic.strip_prefix(first).and_then(|rest| rest.strip_suffix(last))
    else {
        return false;
    };
    for part in parts {
        let Some((_, after)) = middle.split_once(part) else { return false };
        middle = after;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_fuzz::check;

    /// Tries every length for each star.
    fn matches_slowly(pattern: &[u8], topic: &[u8]) -> bool {
        match pattern {
            [] => topic.is_empty(),
            [b'*', rest @ ..] => (0..=topic.len()).any(|at| matches_slowly(rest, &topic[at..])),
            [first, rest @ ..] => topic.first() == Some(first) && matches_slowly(rest, &topic[1..]),
        }
    }

    #[test]
    fn fuzz_patterns_match_as_defined() {
        check(5_000, |random| {
            let pattern = random.text(6, &["a", "ab", "ü", "/", "*", "*"]);
            let topic = random.text(6, &["a", "b", "ü", "/", "*"]);
            let expected = matches_slowly(pattern.as_bytes(), topic.as_bytes());
            assert_eq!(matches(&pattern, &topic), expected, "{pattern} {topic}");
            assert!(matches(&pattern, &pattern.replace('*', &topic)), "{pattern} {topic}");
        });
    }

    #[test]
    fn star_matches_any_text() {
        for topic in ["log/web1", "log/", "log/a/b", "log/*"] {
            assert!(matches("log/*", topic), "{topic}");
        }
        assert!(matches("*/ü*/**r", "log/über/error") && matches("a?[", "a?["));
        for (pattern, topic) in [("log/*", "log"), ("a*a", "a"), ("*b*a*", "ab"), ("a", "ab")] {
            assert!(!matches(pattern, topic), "{pattern} {topic}");
        }
    }
}
