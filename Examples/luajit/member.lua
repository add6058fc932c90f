-- SPDX-License-Identifier: Apache-2.0
-- A member in LuaJIT, on the event loop of luv. The arguments are keys and values:
--   luajit member.lua Name lua-1 Port 0 Seeds localhost
local ffi = require("ffi")
local uv = require("luv")

local include_folder = assert(io.popen("pkg-config --variable=includedir goferbroke"):read("*l"))
ffi.cdef(assert(io.open(include_folder .. "/goferbroke/binding.h")):read("*a"))
local gb = ffi.load("goferbroke")
io.stdout:setvbuf("line")

local STATUS_NAMES = { [0] = "alive", "suspect", "dead", "left" }
local info = ffi.gc(gb.gb_err_info_new(), gb.gb_err_info_free)
local size = ffi.new("size_t[1]")
local node
local exit_status -- nil while the node runs

local function log(...)
  io.stderr:write(string.format(...), "\n")
end

local function check(err, action)
  if err ~= gb.GB_OK then
    error(string.format("cannot %s: %s", action, ffi.string(gb.gb_strerror(err))), 0)
  end
end

local function exit_on_error(err)
  if err ~= gb.GB_OK then
    log("%s", ffi.string(gb.gb_err_info_text(info)))
    os.exit(1)
  end
end

local function read(accessor, event)
  local bytes = accessor(event, size)
  return ffi.string(bytes, size[0])
end

local function on_value(event)
  local group, key = read(gb.gb_event_group, event), read(gb.gb_event_key, event)
  local value_type, value = gb.gb_event_value_type(event), read(gb.gb_event_value, event)
  if group == "in" then
    check(gb.gb_node_set_value(node, "out", key, #key, value_type, value, #value, 0), "copy a value")
  elseif group == "app" and key == "language" and value_type ~= gb.GB_VALUE_TOMBSTONE then
    local owner, id = read(gb.gb_event_name, event), ffi.new("uint64_t[1]")
    check(gb.gb_node_request(node, owner, "greet", "LuaJIT", #"LuaJIT", 5000, id, nil), "send a request")
  end
end

local function on_request(event)
  local sale = ffi.new("bool[1]", false)
  gb.gb_node_get_shared_as_bool(node, "flags", "sale", sale) -- after an error, the default stays
  local answer = "hello, " .. read(gb.gb_event_payload, event) .. (sale[0] and "; the sale is on" or "")
  check(gb.gb_node_reply(node, gb.gb_event_call(event), gb.GB_OK, answer, #answer), "answer")
end

local function handle(event)
  local kind = gb.gb_event_kind(event)
  local name, text = read(gb.gb_event_name, event), read(gb.gb_event_text, event)
  if kind == gb.GB_EVENT_MEMBER then
    print(name .. " is " .. STATUS_NAMES[gb.gb_event_status(event)])
  elseif kind == gb.GB_EVENT_DELTA then
    on_value(event)
  elseif kind == gb.GB_EVENT_CALL then
    on_request(event)
  elseif kind == gb.GB_EVENT_CALL_DONE then
    check(gb.gb_event_code(event), "greet " .. name)
    print(name .. " says: " .. read(gb.gb_event_payload, event))
  elseif kind == gb.GB_EVENT_LAGGED then
    local out = ffi.new("gb_snapshot *[1]")
    check(gb.gb_node_snapshot(node, nil, out), "take a snapshot")
    local current = gb.gb_snapshot_next(out[0])
    while current ~= nil do
      local is_handled, message = pcall(handle, current)
      if not is_handled then log("%s", message) end
      current = gb.gb_snapshot_next(out[0])
    end
    gb.gb_snapshot_free(out[0])
  elseif kind == gb.GB_EVENT_SEED_FAILED then
    log("cannot join yet: %s", text)
  elseif kind == gb.GB_EVENT_PROBLEM then
    local has_ended = bit.band(gb.gb_event_flags(event), gb.GB_PROBLEM_HAS_ENDED) ~= 0
    log("problem %s: %s", name, has_ended and "ended" or text)
  elseif kind == gb.GB_EVENT_REJECTED or kind == gb.GB_EVENT_REPLACED then
    log("stopped: %s", text)
    exit_status = 1
  elseif kind == gb.GB_EVENT_LEFT then
    exit_status = 0
  end
end

local function take_events()
  local event = ffi.new("const gb_event *[1]")
  while not exit_status and gb.gb_node_event_next(node, event) == gb.GB_OK do
    local is_handled, message = pcall(handle, event[0])
    gb.gb_event_release(node, event[0])
    if not is_handled then log("%s", message) end
  end
  if exit_status then
    uv.walk(uv.close) -- uv.run returns when no handle is left
  end
end

for _, signal in ipairs({ "sigterm", "sigint" }) do
  -- This fails only if the node has stopped already, and an event reports that.
  uv.new_signal():start(signal, function() gb.gb_node_leave(node) end)
end

local config, started = gb.gb_config_new(), ffi.new("gb_node *[1]")
for i = 1, #arg, 2 do
  gb.gb_config_set(config, arg[i], arg[i + 1], nil) -- gb_node_start reports any error
end
exit_on_error(gb.gb_node_start(config, started, info))
gb.gb_config_free(config)
node = started[0]

-- These fail if the cluster has rejected the node already. An event then gives the reason.
local is_set_up, message = pcall(function()
  check(gb.gb_node_serve_topic(node, "greet", true), "serve")
  check(gb.gb_node_set_string(node, "app", "language", "LuaJIT", 0), "set a value")
end)
if not is_set_up then log("%s", message) end

uv.new_poll(gb.gb_node_event_fd(node)):start("r", take_events)
uv.run()
exit_on_error(gb.gb_node_close_with_info(node, info))
os.exit(exit_status)
