//! Renders many reports into one buffer.

use super::Printable;
use crate::{args::Format, text::push_json};

/// Reports for stdout, which the writer gets together.
#[derive(Debug)]
#[non_exhaustive]
pub struct Lines {
    format: Format,
    /// Each line ends with a line break.
    text: String,
    /// The last report in JSON. The next one reuses the memory.
    json: Vec<u8>,
}

impl Lines {
    pub(super) fn new(format: Format) -> Self {
        Self { format, text: String::new(), json: Vec::new() }
    }

    /// Adds a report that is no error.
    pub fn add(&mut self, report: &impl Printable) {
        debug_assert!(!report.is_error(), "an error belongs on stderr");

        match self.format {
            Format::Human => report.describe_to(&mut self.text),
            Format::Json => {
                self.json.clear();
                serde_json::to_writer(&mut self.json, report).expect("all keys are strings");
                push_json(&mut self.text, str::from_utf8(&self.json).expect("JSON is UTF-8"));
            }
        }
        self.text.push('\n');
    }

    /// The lines without the last line break. None if there is no line.
    pub(super) fn into_text(mut self) -> Option<String> {
        self.text.pop().map(|_| self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        output::{Message, Report, Rumor},
        text::to_json,
    };

    #[test]
    fn reports_look_as_if_printed_one_by_one() {
        let text = "a\n\"b\"\u{9b}".to_owned();
        let reports = [
            Report::Rumor(Rumor { text: text.clone(), ..Rumor::default() }),
            Report::Delivered(Message {
                position: 9,
                time: 3,
                sender: "p1".into(),
                sequence: 4,
                text,
            }),
            Report::Loss { after: 1 },
        ];
        let render = |format| {
            let mut lines = Lines::new(format);
            for report in &reports {
                lines.add(report);
            }
            lines.into_text().unwrap()
        };

        assert_eq!(render(Format::Human), reports.each_ref().map(Report::describe).join("\n"));
        assert_eq!(render(Format::Json), reports.each_ref().map(to_json).join("\n"));
        assert_eq!(Lines::new(Format::Human).into_text(), None);
    }
}
