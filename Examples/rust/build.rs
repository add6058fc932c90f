// SPDX-License-Identifier: Apache-2.0
//! Finds the installed library with pkg-config, and runs the `bindgen` command on its header.
use std::process::{Command, Stdio};

fn output_of(command: &mut Command) -> String {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    assert!(output.status.success(), "{command:?} failed");
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

fn installed_folder(variable: &str) -> String {
    let folder = output_of(Command::new("pkg-config").args(["--variable", variable, "goferbroke"]));
    folder.trim_end().to_owned()
}

fn main() {
    let header = installed_folder("includedir") + "/goferbroke/binding.h";
    let bindings = output_of(
        Command::new("bindgen")
            .args([&header, "--no-prepend-enum-name", "--"])
            .args("-include stdbool.h -include stddef.h -include stdint.h".split(' ')),
    );
    let path = std::env::var("OUT_DIR").expect("Cargo sets OUT_DIR") + "/binding.rs";
    std::fs::write(path, bindings).expect("OUT_DIR is writable");
    println!("cargo:rerun-if-changed={header}");
    println!("cargo:rerun-if-env-changed=PKG_CONFIG_PATH");
    println!("cargo:rustc-link-search={}", installed_folder("libdir"));
    println!("cargo:rustc-link-lib=goferbroke");
}
