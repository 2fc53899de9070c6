//! Which texts a program sends at random.

use crate::{failure::Usage, files, program::Console};
pub(crate) use roundelay_lab::words::Texts;
use roundelay_lab::words::parse;
use std::path::Path;

/// The default file. If it exists, a prompt offers it.
const FILE: &str = "words.txt";

/// The texts of `--words`, or of the usual file if somebody at a terminal wants them. None if the
/// program should end instead.
pub(crate) async fn find(
    given: Option<&Path>,
    console: &mut Console,
) -> Result<Option<Texts>, Usage> {
    if let Some(path) = given {
        return files::read(path, parse).map(Some);
    }
    if console.input.is_script() || !Path::new(FILE).is_file() {
        return Ok(Some(Texts::Plain));
    }
    let question = format!("take random texts from {FILE}? (y, n)");
    let check = |text: &str| match text.to_ascii_lowercase().as_str() {
        "" | "y" | "yes" => files::read(Path::new(FILE), parse).map_err(|Usage(reason)| reason),
        "n" | "no" => Ok(Texts::Plain),
        _ => Err(format!("{text:?} is not an answer; type y or n")),
    };
    console.ask(async |input, output| input.answer(&question, output, check).await).await
}
