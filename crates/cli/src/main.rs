//! The `roundelay` command.

fn main() -> std::process::ExitCode {
    roundelay_cli::main()
}
