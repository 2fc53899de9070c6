//! Repairs common mistakes in hand-written JSON.

/// Quotes from word processors and Python that are not valid in JSON.
pub(super) const QUOTES: [char; 9] = ['\'', '`', '“', '”', '„', '‟', '‘', '’', '‚'];

/// Straightens quotes, removes comments, and adds or removes commas. Each byte keeps its offset, so
/// the parser's positions are valid for the original text.
pub(super) fn repaired(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    // The offset of the last token, if that is a comma.
    let mut comma = None;
    // Whether the last token ends a value.
    let mut value_ends = false;

    while let Some(c) = rest.chars().next() {
        let is_string = c == '"' || QUOTES.contains(&c);
        let length = match c {
            _ if rest.starts_with("```") => comment_length(rest, "\n"),
            // An unclosed string is left unchanged, so that the parser reports its quote.
            _ if is_string => string_length(rest, c).unwrap_or(c.len_utf8()),
            '#' => comment_length(rest, "\n"),
            '/' if rest.starts_with("//") => comment_length(rest, "\n"),
            '/' if rest.starts_with("/*") => comment_length(rest, "*/"),
            _ => c.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        rest = after;

        let is_comment = matches!(c, '#' | '/') || token.starts_with("```");
        if is_comment || c.is_whitespace() || c == '\u{feff}' {
            let blanks = token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' });
            out.extend(blanks);
            continue;
        }

        if matches!(c, ']' | '}')
            && let Some(comma) = comma.take()
        {
            out.replace_range(comma..=comma, " ");
        }
        if value_ends && (is_string || matches!(c, '{' | '[')) && out.ends_with([' ', '\n']) {
            out.pop();
            out.push(',');
        }

        comma = (c == ',').then_some(out.len());
        value_ends = is_string || matches!(c, ']' | '}') || c.is_ascii_alphanumeric();
        if is_string && c != '"' && length > c.len_utf8() {
            straighten(token, &mut out);
        } else {
            out.push_str(token);
        }
    }
    out
}

/// The length of the string at the start of `text`, quotes included. None if it is not closed.
fn string_length(text: &str, open: char) -> Option<usize> {
    let closes = |c: char| match open {
        '"' | '\'' | '`' => c == open,
        '“' | '”' | '„' | '‟' => ['"', '“', '”', '‟'].contains(&c),
        _ => ['\'', '‘', '’'].contains(&c),
    };

    let mut is_escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '\n' => return None,
            _ if closes(c) => return Some(at + c.len_utf8()),
            _ => {}
        }
    }
    None
}

/// The length of the comment at the start of `text`, without a final line break.
fn comment_length(text: &str, end: &str) -> usize {
    let length = text.find(end).unwrap_or(text.len());
    if end == "\n" { length } else { (length + end.len()).min(text.len()) }
}

/// Appends a string with straight quotes, padded with spaces to its original length.
fn straighten(token: &str, out: &mut String) {
    let open = token.chars().next().map_or(0, char::len_utf8);
    let close = token.chars().next_back().map_or(0, char::len_utf8);
    let inner = &token[open..token.len() - close];

    out.push_str(&" ".repeat(open - 1));
    out.push('"');
    out.push_str(&inner.replace('"', "'"));
    out.push('"');
    out.push_str(&" ".repeat(close - 1));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_mistakes_are_repaired() {
        for (typed, json) in [
            (r#"{"a": "b"}"#, r#"{"a": "b"}"#),
            (r#"{"a": "b,]",}"#, r#"{"a": "b,]" }"#),
            ("[1, 2,\n]", "[1, 2 \n]"),
            ("{'a': 'b'}", r#"{"a": "b"}"#),
            ("{“a”: “b\"}", r#"{  "a"  :   "b"}"#),
            ("{„a“: ‘b’}", r#"{  "a"  :   "b"  }"#),
            ("[1, // one\n2]", "[1,       \n2]"),
            ("[1, # é\n/*x*/2]", "[1,     \n     2]"),
            ("{\"a\": \"b\"\n\"c\": \"d\"}", "{\"a\": \"b\",\"c\": \"d\"}"),
            ("[{} {},]", "[{},{} ]"),
            ("{'a': 'h:70012\n}", "{\"a\": 'h:70012\n}"),
            (r#"{"it's": "“x”"}"#, r#"{"it's": "“x”"}"#),
            (r#"{"a\"b": "http://h"}"#, r#"{"a\"b": "http://h"}"#),
        ] {
            let repaired = repaired(typed);
            assert_eq!(repaired, json);
            assert_eq!(repaired.len(), typed.len(), "{typed}");
        }
    }

    #[test]
    fn truncated_text_does_not_panic() {
        let whole = "{“a”: ‘b’, 'c': \"d\\\"\", /* x */ \"e\": [1,] # ä\n}";
        for (at, _) in whole.char_indices() {
            assert_eq!(repaired(&whole[..at]).len(), at);
        }
    }
}
