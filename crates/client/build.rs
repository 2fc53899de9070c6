//! Stops the build on other systems than Unix with one message, instead of errors in every file.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=The roundelay program runs on Linux and macOS. On Windows, build it inside WSL. The library (`-p roundelay`) compiles here."
        );
    }
}
