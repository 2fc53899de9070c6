//! Lets the library for macOS take the symbols of Python from the process that loads it.

fn main() {
    pyo3_build_config::add_extension_module_link_args();
}
