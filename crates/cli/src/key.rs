//! `roundelay key` creates the key of a group.

use crate::args::tools::KeyCommand;
use roundelay::{Credentials, file};
use roundelay_program::Usage;
use std::{
    fs,
    io::{self, Write as _},
    path::Path,
    process::ExitCode,
};

/// Runs `roundelay key`.
pub(crate) fn run(KeyCommand::Generate { file }: &KeyCommand) -> anyhow::Result<ExitCode> {
    generate(file).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Usage(format!(
            "{} already exists; choose another name, or delete the file if no agent uses it any longer",
            file.display()
        )),
        _ => Usage(format!("cannot write {}: {error}", file.display())),
    })?;

    let text = "copy it to every machine and start all agents with \
                --group-key. Keep it secret: anybody with this key can join";
    // A closed stderr is ignored.
    let _ = writeln!(io::stderr(), "wrote {}; {text}", file.display());
    Ok(ExitCode::SUCCESS)
}

/// Writes a new key to a new file that only its owner can read. A failure leaves no file.
fn generate(path: &Path) -> io::Result<()> {
    let key = Credentials::new_group_key()?;
    let mut created = file::options().create_new(true).open(path)?;

    if let Err(error) = created.write_all(key.as_bytes()).and_then(|()| created.sync_all()) {
        // An incomplete file would look like a key, and block the next attempt.
        let _ = fs::remove_file(path);
        return Err(error);
    }
    // The key is usable even where the directory cannot be synced, as in some shared folders.
    let _ = file::sync_name(path);
    Ok(())
}
