// SPDX-License-Identifier: Apache-2.0
//! A safe wrapper for the calls that main.rs needs. The lifetimes keep events within their node's life.
use std::ffi::{CStr, CString};
use std::os::unix::io::{AsRawFd, RawFd};
use std::ptr::{null, null_mut};

#[allow(warnings)]
pub mod gb {
    include!(concat!(env!("OUT_DIR"), "/binding.rs"));
}

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn check(err: gb::gb_err, action: &str) -> Result<()> {
    if err == gb::GB_OK {
        return Ok(());
    }
    let text = unsafe { CStr::from_ptr(gb::gb_strerror(err)) };
    Err(format!("cannot {action}: {}", text.to_string_lossy()).into())
}

/// An event that is lent to a handler.
pub struct Event(*const gb::gb_event);

macro_rules! byte_fields {
    ($($name:ident: $accessor:ident),*) => {$(
        pub fn $name(&self) -> &[u8] {
            let mut size = 0;
            let bytes = unsafe { gb::$accessor(self.0, &mut size) };
            unsafe { std::slice::from_raw_parts(bytes, size as usize) }
        }
    )*};
}

macro_rules! number_fields {
    ($($name:ident: $accessor:ident -> $type:ty),*) => {$(
        pub fn $name(&self) -> $type {
            unsafe { gb::$accessor(self.0) }.into()
        }
    )*};
}

impl Event {
    byte_fields! {
        name: gb_event_name, text: gb_event_text, payload: gb_event_payload,
        group: gb_event_group, key: gb_event_key, value: gb_event_value
    }
    number_fields! {
        kind: gb_event_kind -> u32, status: gb_event_status -> u32, flags: gb_event_flags -> u32,
        call: gb_event_call -> u64, value_type: gb_event_value_type -> u32
    }

    pub fn outcome(&self, action: &str) -> Result<()> {
        check(unsafe { gb::gb_event_code(self.0) }, action)
    }
}

/// It is neither `Send` nor `Sync`, so only one thread takes its events.
pub struct Node(*mut gb::gb_node);

impl Node {
    /// Takes keys and values in turn.
    pub fn start(words: &[CString]) -> Result<Node> {
        unsafe {
            let config = gb::gb_config_new();
            for pair in words.chunks(2) {
                let value = pair.get(1).map_or(null(), |value| value.as_ptr());
                // gb_node_start reports any error.
                gb::gb_config_set(config, pair[0].as_ptr(), value, null_mut());
            }
            let info = gb::gb_err_info_new();
            let mut node = null_mut();
            let result = match gb::gb_node_start(config, &mut node, info) {
                gb::GB_OK => Ok(Node(node)),
                _ => Err(CStr::from_ptr(gb::gb_err_info_text(info))
                    .to_string_lossy()
                    .into()),
            };
            gb::gb_err_info_free(info);
            gb::gb_config_free(config);
            result
        }
    }

    /// Returns `None` if no event waits.
    pub fn with_next_event<T>(&self, handle: impl FnOnce(&Event) -> T) -> Option<T> {
        let mut event = null();
        if unsafe { gb::gb_node_event_next(self.0, &mut event) } != gb::GB_OK {
            return None;
        }
        let result = handle(&Event(event));
        unsafe { gb::gb_event_release(self.0, event) };
        Some(result)
    }

    pub fn visit_snapshot(&self, mut handle: impl FnMut(&Event)) -> Result<()> {
        let mut snapshot = null_mut();
        check(
            unsafe { gb::gb_node_snapshot(self.0, null(), &mut snapshot) },
            "take a snapshot",
        )?;
        while let Some(event) = unsafe { gb::gb_snapshot_next(snapshot).as_ref() } {
            handle(&Event(event));
        }
        unsafe { gb::gb_snapshot_free(snapshot) };
        Ok(())
    }

    pub fn set(&self, group: &str, key: &[u8], value_type: u32, value: &[u8]) -> Result<()> {
        let group = CString::new(group)?;
        let value_type = value_type.try_into()?;
        let err = unsafe {
            gb::gb_node_set_value(
                self.0,
                group.as_ptr(),
                key.as_ptr().cast(),
                key.len() as _,
                value_type,
                value.as_ptr().cast(),
                value.len() as _,
                0,
            )
        };
        check(err, "set a value")
    }

    pub fn shared_bool(&self, group: &str, key: &str) -> Result<bool> {
        let (group, key) = (CString::new(group)?, CString::new(key)?);
        let mut flag = false;
        let err = unsafe {
            gb::gb_node_get_shared_as_bool(self.0, group.as_ptr(), key.as_ptr(), &mut flag)
        };
        check(err, "read a flag").map(|()| flag)
    }

    pub fn serve(&self, topic: &str) -> Result<()> {
        let topic = CString::new(topic)?;
        check(
            unsafe { gb::gb_node_serve_topic(self.0, topic.as_ptr(), true) },
            "serve",
        )
    }

    pub fn reply(&self, call: u64, payload: &[u8]) -> Result<()> {
        let err = unsafe {
            gb::gb_node_reply(
                self.0,
                call,
                gb::GB_OK,
                payload.as_ptr().cast(),
                payload.len() as _,
            )
        };
        check(err, "answer")
    }

    /// Returns the `call` of the event that will have the answer.
    pub fn request(
        &self,
        member: &[u8],
        topic: &str,
        payload: &[u8],
        timeout_ms: u64,
    ) -> Result<u64> {
        let (member, topic) = (CString::new(member)?, CString::new(topic)?);
        let mut id = 0;
        let err = unsafe {
            gb::gb_node_request(
                self.0,
                member.as_ptr(),
                topic.as_ptr(),
                payload.as_ptr().cast(),
                payload.len() as _,
                timeout_ms,
                &mut id,
                null_mut(),
            )
        };
        check(err, "send a request").map(|()| id)
    }

    pub fn leave(&self) -> Result<()> {
        check(unsafe { gb::gb_node_leave(self.0) }, "leave")
    }
}

impl AsRawFd for Node {
    fn as_raw_fd(&self) -> RawFd {
        unsafe { gb::gb_node_event_fd(self.0) }
    }
}

impl Drop for Node {
    /// Blocks to leave the cluster, unless the node has left already.
    fn drop(&mut self) {
        if let Err(error) = check(
            unsafe { gb::gb_node_stop(self.0, null_mut()) },
            "close the node",
        ) {
            eprintln!("{error}");
        }
    }
}
