//! `roundelay key` creates the key of a group.

use crate::{args::security::KeyCommand, failure::Usage};
use anyhow::Context as _;
use roundelay::Credentials;
use std::{
    fs::OpenOptions,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
    process::ExitCode,
};

/// Runs `roundelay key`.
pub fn run(KeyCommand::Generate { file }: &KeyCommand) -> anyhow::Result<ExitCode> {
    generate(file).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Usage(format!(
            "{} already exists; choose another name, or delete the file if no node uses it any longer",
            file.display()
        )),
        _ => Usage(format!("cannot write {}: {error}", file.display())),
    })?;
    let text = "copy it to every machine and start all nodes with \
                --group-key. Keep it secret: any node with this key can join";
    writeln!(io::stderr(), "wrote {}; {text}", file.display()).context("cannot write to stderr")?;
    Ok(ExitCode::SUCCESS)
}

/// Writes a new key to a new file that only its owner can read.
pub fn generate(file: &Path) -> io::Result<()> {
    let key = Credentials::new_group_key()?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file)?;
    file.write_all(key.as_bytes())?;
    file.sync_all()
}
