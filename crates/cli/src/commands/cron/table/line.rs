//! The kinds of lines in a crontab, and their words.

/// Cron separates words only by these.
const BLANKS: [char; 2] = [' ', '\t'];
const QUOTES: [char; 2] = ['"', '\''];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line<'a> {
    /// The text after the `#`. An empty line counts as an empty comment.
    Comment(&'a str),
    /// The value still has its quotes.
    Variable { name: &'a str, value: &'a str },
    /// Any other line must have a schedule and a command.
    Command,
}

impl<'a> Line<'a> {
    /// Returns the kind of a line that has no blanks around it.
    pub(super) fn of(text: &'a str) -> Self {
        if text.is_empty() || text.starts_with('#') {
            return Self::Comment(text.strip_prefix('#').unwrap_or(text).trim_start());
        }

        let Some((name, value)) = text.split_once('=') else { return Self::Command };
        let name = name.trim_end_matches(BLANKS);
        let name = match between_quotes(name) {
            Some(inner) => inner,
            None if name.contains(BLANKS) => return Self::Command,
            None => name,
        };

        if name.is_empty() || name.contains(is_invisible) {
            return Self::Command;
        }
        Self::Variable { name, value: value.trim_start_matches(BLANKS) }
    }
}

/// Returns the value of a variable. Cron knows neither escapes nor comments there, and expands nothing.
pub(super) fn unquote(value: &str) -> Result<&str, String> {
    if !value.starts_with(QUOTES) {
        return Ok(value);
    }
    between_quotes(value).ok_or_else(|| {
        "the quotes must enclose the whole value; close them at the end of the line, put a comment on a \
         line of its own, and use the other kind of quotes inside"
            .into()
    })
}

/// Returns the first word, and the text after the blanks that follow it.
pub(super) fn split_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(BLANKS).unwrap_or((text, ""));
    (word, rest.trim_start_matches(BLANKS))
}

/// Names a character that looks like a space or like nothing, as in a line from a web page.
pub(super) fn find_invisible(text: &str) -> Option<String> {
    let code = u32::from(text.chars().find(|c| is_invisible(*c))?);
    Some(format!(
        "this line has the invisible character U+{code:04X}, which does not count as a space; remove it, \
         or type a space instead"
    ))
}

pub(super) fn is_invisible(c: char) -> bool {
    !BLANKS.contains(&c) && (c.is_whitespace() || c.is_control())
        || matches!(c, '\u{200b}' | '\u{feff}')
}

fn between_quotes(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|c| QUOTES.contains(c))?;
    let (inner, rest) = text[1..].split_once(quote)?;
    rest.is_empty().then_some(inner)
}
