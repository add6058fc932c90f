// SPDX-License-Identifier: Apache-2.0
//! A member in Rust, on the event loop of Tokio. The arguments are keys and values:
//!   member Name rust-1 Port 0 Seeds localhost
mod node;

use node::{gb, Event, Node, Result};
use std::ffi::CString;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStringExt;
use std::process::ExitCode;
use tokio::io::{unix::AsyncFd, Interest};
use tokio::signal::unix::{signal, SignalKind};

const STATUS_NAMES: [&str; 4] = ["alive", "suspect", "dead", "left"];

/// One failed call must not end the member.
fn log_error(result: Result<()>) {
    if let Err(error) = result {
        eprintln!("{error}");
    }
}

fn on_value(node: &Node, event: &Event) -> Result<()> {
    let is_set = event.value_type() != gb::GB_VALUE_TOMBSTONE;
    match (event.group(), event.key()) {
        (b"in", key) => node.set("out", key, event.value_type(), event.value()),
        (b"app", b"language") if is_set => {
            node.request(event.name(), "greet", b"Rust", 5000).map(drop)
        }
        _ => Ok(()),
    }
}

fn on_request(node: &Node, event: &Event) -> Result<()> {
    let sale = node.shared_bool("flags", "sale").unwrap_or(false);
    let ending = if sale { "; the sale is on" } else { "" };
    node.reply(
        event.call(),
        &[b"hello, ", event.payload(), ending.as_bytes()].concat(),
    )
}

fn handle(node: &Node, event: &Event) -> Result<()> {
    let name = String::from_utf8_lossy(event.name());
    let text = String::from_utf8_lossy(event.text());
    match event.kind() {
        gb::GB_EVENT_MEMBER => println!("{name} is {}", STATUS_NAMES[event.status() as usize]),
        gb::GB_EVENT_DELTA => on_value(node, event)?,
        gb::GB_EVENT_CALL => on_request(node, event)?,
        gb::GB_EVENT_CALL_DONE => {
            event.outcome(&format!("greet {name}"))?;
            println!("{name} says: {}", String::from_utf8_lossy(event.payload()));
        }
        gb::GB_EVENT_LAGGED => node.visit_snapshot(|current| log_error(handle(node, current)))?,
        gb::GB_EVENT_SEED_FAILED => eprintln!("cannot join yet: {text}"),
        gb::GB_EVENT_PROBLEM => {
            let has_ended = event.flags() & gb::GB_PROBLEM_HAS_ENDED != 0;
            eprintln!(
                "problem {name}: {}",
                if has_ended { "ended" } else { &text }
            );
        }
        _ => {}
    }
    Ok(())
}

/// Breaks with the program's result once the node has stopped.
fn on_event(node: &Node, event: &Event) -> ControlFlow<Result<()>> {
    match event.kind() {
        gb::GB_EVENT_LEFT => ControlFlow::Break(Ok(())),
        gb::GB_EVENT_REJECTED | gb::GB_EVENT_REPLACED => {
            let reason = String::from_utf8_lossy(event.text());
            ControlFlow::Break(Err(format!("stopped: {reason}").into()))
        }
        _ => {
            log_error(handle(node, event));
            ControlFlow::Continue(())
        }
    }
}

async fn run() -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let words = std::env::args_os()
        .skip(1)
        .map(|word| CString::new(word.into_vec()));
    let words = words.collect::<std::result::Result<Vec<_>, _>>()?;
    // AsyncFd stops polling before it drops the node.
    let events = AsyncFd::with_interest(Node::start(&words)?, Interest::READABLE)?;
    let node = events.get_ref();
    // These fail if the cluster has rejected the node already. An event then gives the reason.
    log_error(node.serve("greet"));
    log_error(node.set("app", b"language", gb::GB_VALUE_STRING, b"Rust"));
    loop {
        tokio::select! {
            _ = terminate.recv() => log_error(node.leave()),
            _ = interrupt.recv() => log_error(node.leave()),
            ready = events.readable() => {
                let mut ready = ready?;
                match node.with_next_event(|event| on_event(node, event)) {
                    Some(ControlFlow::Break(result)) => return result,
                    Some(ControlFlow::Continue(())) => {}
                    None => ready.clear_ready(),
                }
            }
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
