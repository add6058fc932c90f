// SPDX-License-Identifier: Apache-2.0
// The Node-API addon of member.js. It runs one node for each JavaScript thread, and lets that
// thread's loop poll the node's descriptor. Examples/README.md has the build command.
#include <goferbroke/binding_c.h>

#include <node_api.h>
#include <uv.h>

#include <array>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>

namespace
{

template <typename T> using Owned = std::unique_ptr<T, void (*)(T *)>;
using Arguments = std::array<napi_value, 4>;
using Accessor = const uint8_t *(*)(const gb_event *, size_t *);

void check(gb_err err, const std::string &action)
{
    if (err != GB_OK) {
        throw std::runtime_error("cannot " + action + ": " + gb_strerror(err));
    }
}

void check(napi_status status)
{
    if (status != napi_ok) {
        throw std::runtime_error("invalid argument: Node-API status " + std::to_string(status));
    }
}

// ---- From and to JavaScript ----

// Takes a Buffer or a string.
std::string bytes_of(napi_env env, napi_value value)
{
    bool is_buffer;
    size_t size;
    check(napi_is_buffer(env, value, &is_buffer));
    if (is_buffer) {
        void *data;
        check(napi_get_buffer_info(env, value, &data, &size));
        return {static_cast<char *>(data), static_cast<char *>(data) + size};
    }
    check(napi_get_value_string_utf8(env, value, nullptr, 0, &size));
    std::string text(size, '\0');
    check(napi_get_value_string_utf8(env, value, text.data(), size + 1, nullptr));
    return text;
}

uint32_t number_of(napi_env env, napi_value value)
{
    uint32_t number;
    check(napi_get_value_uint32(env, value, &number));
    return number;
}

// Calls one of the napi_create_… functions.
template <typename Create, typename... Inputs>
napi_value make(napi_env env, Create create, Inputs... inputs)
{
    napi_value value;
    check(create(env, inputs..., &value));
    return value;
}

// Copies all fields, so that JavaScript may keep the object after the event's release.
napi_value make_event(napi_env env, const gb_event *event)
{
    napi_value object = make(env, napi_create_object);
    auto set = [&](const char *name, napi_value value) {
        check(napi_set_named_property(env, object, name, value));
    };
    auto text = [&](Accessor accessor) {
        size_t size;
        auto bytes = reinterpret_cast<const char *>(accessor(event, &size));
        return make(env, napi_create_string_utf8, bytes, size);
    };
    auto buffer = [&](Accessor accessor) {
        size_t size;
        const uint8_t *bytes = accessor(event, &size);
        return make(env, napi_create_buffer_copy, size, bytes, nullptr);
    };
    set("kind", make(env, napi_create_uint32, gb_event_kind(event)));
    set("status", make(env, napi_create_uint32, gb_event_status(event)));
    set("flags", make(env, napi_create_uint32, gb_event_flags(event)));
    set("type", make(env, napi_create_uint32, gb_event_value_type(event)));
    set("call", make(env, napi_create_bigint_uint64, gb_event_call(event)));
    set("name", text(gb_event_name));
    set("text", text(gb_event_text));
    set("group", text(gb_event_group));
    set("key", buffer(gb_event_key));
    set("value", buffer(gb_event_value));
    set("payload", buffer(gb_event_payload));
    if (gb_err err = gb_event_code(event); err != GB_OK) {
        napi_value code = make(env, napi_create_string_utf8, gb_err_name(err), NAPI_AUTO_LENGTH);
        napi_value message = make(env, napi_create_string_utf8, gb_strerror(err), NAPI_AUTO_LENGTH);
        set("error", make(env, napi_create_error, code, message));
    }
    return object;
}

// ---- The node ----

struct Member {
    napi_env env;
    gb_node *node; // null once it is closed
    napi_ref listener;
    napi_async_cleanup_hook_handle cleanup;
    uv_poll_t poll;
};

Member *member_of(napi_env env)
{
    void *member = nullptr;
    napi_get_instance_data(env, &member);
    return static_cast<Member *>(member);
}

gb_node *node_of(napi_env env)
{
    Member *member = member_of(env);
    if (member == nullptr) {
        throw std::runtime_error("the node is not running");
    }
    return member->node;
}

void free_member(uv_handle_t *poll)
{
    std::unique_ptr<Member> member(static_cast<Member *>(poll->data));
    napi_remove_async_cleanup_hook(member->cleanup);
}

// Stops polling first, because the node closes the descriptor.
gb_err stop(Member *member)
{
    napi_set_instance_data(member->env, nullptr, nullptr, nullptr);
    napi_delete_reference(member->env, member->listener);
    uv_close(reinterpret_cast<uv_handle_t *>(&member->poll), free_member);
    return gb_node_stop(std::exchange(member->node, nullptr), nullptr);
}

// Runs when a worker thread ends. The hook is asynchronous, so that Node.js does not unload this
// addon before libuv has called free_member.
void stop_with_thread(napi_async_cleanup_hook_handle, void *data)
{
    auto *member = static_cast<Member *>(data);
    if (member->node != nullptr) {
        stop(member);
    }
}

// Returns false if no event waits.
bool deliver_next(Member *member)
{
    napi_env env = member->env;
    const gb_event *taken;
    if (gb_node_event_next(member->node, &taken) != GB_OK) {
        return false;
    }
    auto release = [member](const gb_event *event) { gb_event_release(member->node, event); };
    std::unique_ptr<const gb_event, decltype(release)> event(taken, release);
    napi_value object = make_event(env, event.get());
    event.reset(); // the listener may close the node
    napi_value listener = make(env, napi_get_reference_value, member->listener);
    if (napi_make_callback(env, nullptr, object, listener, 1, &object, nullptr) ==
        napi_pending_exception) {
        napi_fatal_exception(env, make(env, napi_get_and_clear_last_exception));
    }
    return true;
}

// libuv calls this again while events wait, so a limit gives timers and signals their turn.
void take_events(uv_poll_t *poll, int, int)
{
    auto *member = static_cast<Member *>(poll->data);
    napi_env env = member->env;
    napi_handle_scope scope;
    napi_open_handle_scope(env, &scope);
    try {
        for (int count = 0; count < 256 && member->node != nullptr; count++) {
            if (!deliver_next(member)) {
                break;
            }
        }
    } catch (const std::runtime_error &) {
        // Node-API refuses calls while a worker terminates. stop_with_thread follows.
    }
    napi_close_handle_scope(env, scope);
}

// ---- The exported functions ----

napi_value start(napi_env env, const Arguments &arguments)
{
    if (member_of(env) != nullptr) {
        throw std::runtime_error("the node is running already");
    }
    Owned<gb_config> config(gb_config_new(), gb_config_free);
    uint32_t count;
    check(napi_get_array_length(env, arguments[0], &count));
    for (uint32_t i = 0; i < count; i += 2) {
        std::string key = bytes_of(env, make(env, napi_get_element, arguments[0], i));
        std::string value = bytes_of(env, make(env, napi_get_element, arguments[0], i + 1));
        gb_config_set(config.get(), key.c_str(), value.c_str(), nullptr); // see gb_node_start
    }
    uv_loop_t *loop;
    check(napi_get_uv_event_loop(env, &loop));
    auto member = std::make_unique<Member>();
    member->env = env;
    check(napi_create_reference(env, arguments[1], 1, &member->listener));
    Owned<gb_err_info> info(gb_err_info_new(), gb_err_info_free);
    if (gb_node_start(config.get(), &member->node, info.get()) != GB_OK) {
        napi_delete_reference(env, member->listener);
        throw std::runtime_error(gb_err_info_text(info.get()));
    }
    if (int status = uv_poll_init(loop, &member->poll, gb_node_event_fd(member->node));
        status < 0) {
        napi_delete_reference(env, member->listener);
        gb_node_stop(member->node, nullptr);
        throw std::runtime_error(std::string("cannot wait for events: ") + uv_strerror(status));
    }
    member->poll.data = member.get();
    uv_poll_start(&member->poll, UV_READABLE, take_events);
    napi_add_async_cleanup_hook(env, stop_with_thread, member.get(), &member->cleanup);
    napi_set_instance_data(env, member.release(), nullptr, nullptr);
    return nullptr;
}

napi_value leave(napi_env env, const Arguments &)
{
    if (Member *member = member_of(env)) {
        // This fails only if the node has stopped already, and an event reports that.
        gb_node_leave(member->node);
    }
    return nullptr;
}

napi_value close(napi_env env, const Arguments &)
{
    if (Member *member = member_of(env)) {
        check(stop(member), "close the node");
    }
    return nullptr;
}

napi_value snapshot(napi_env env, const Arguments &)
{
    gb_snapshot *taken;
    check(gb_node_snapshot(node_of(env), nullptr, &taken), "take a snapshot");
    Owned<gb_snapshot> owned(taken, gb_snapshot_free);
    napi_value events = make(env, napi_create_array);
    for (uint32_t i = 0; const gb_event *event = gb_snapshot_next(taken); i++) {
        check(napi_set_element(env, events, i, make_event(env, event)));
    }
    return events;
}

napi_value set_value(napi_env env, const Arguments &arguments)
{
    std::string group = bytes_of(env, arguments[0]);
    std::string key = bytes_of(env, arguments[1]);
    auto type = static_cast<gb_value_type>(number_of(env, arguments[2]));
    std::string value = bytes_of(env, arguments[3]);
    check(gb_node_set_value(node_of(env), group.c_str(), key.data(), key.size(), type, value.data(),
                            value.size(), 0),
          "set a value");
    return nullptr;
}

// Returns undefined if the value is not set, or is no flag.
napi_value get_shared_bool(napi_env env, const Arguments &arguments)
{
    std::string group = bytes_of(env, arguments[0]);
    std::string key = bytes_of(env, arguments[1]);
    bool flag;
    gb_err err = gb_node_get_shared_as_bool(node_of(env), group.c_str(), key.c_str(), &flag);
    return err == GB_OK ? make(env, napi_get_boolean, flag) : nullptr;
}

napi_value serve(napi_env env, const Arguments &arguments)
{
    check(gb_node_serve_topic(node_of(env), bytes_of(env, arguments[0]).c_str(), true), "serve");
    return nullptr;
}

napi_value reply(napi_env env, const Arguments &arguments)
{
    uint64_t call;
    bool is_exact;
    check(napi_get_value_bigint_uint64(env, arguments[0], &call, &is_exact));
    std::string payload = bytes_of(env, arguments[1]);
    check(gb_node_reply(node_of(env), call, GB_OK, payload.data(), payload.size()), "answer");
    return nullptr;
}

napi_value request(napi_env env, const Arguments &arguments)
{
    std::string member = bytes_of(env, arguments[0]);
    std::string topic = bytes_of(env, arguments[1]);
    std::string payload = bytes_of(env, arguments[2]);
    uint64_t id;
    check(gb_node_request(node_of(env), member.c_str(), topic.c_str(), payload.data(),
                          payload.size(), number_of(env, arguments[3]), &id, nullptr),
          "send a request");
    return make(env, napi_create_bigint_uint64, id);
}

// Exports a function, and turns its C++ exceptions into those of JavaScript.
template <napi_value (*function)(napi_env, const Arguments &)>
void define(napi_env outer_env, napi_value exports, const char *name)
{
    napi_callback callback = [](napi_env env, napi_callback_info call) -> napi_value {
        try {
            Arguments arguments;
            size_t count = arguments.size();
            check(napi_get_cb_info(env, call, &count, arguments.data(), nullptr, nullptr));
            return function(env, arguments);
        } catch (const std::exception &error) {
            napi_throw_error(env, nullptr, error.what());
            return nullptr;
        }
    };
    napi_value value =
        make(outer_env, napi_create_function, name, NAPI_AUTO_LENGTH, callback, nullptr);
    check(napi_set_named_property(outer_env, exports, name, value));
}

} // namespace

#define DEFINE_CONSTANT(name)                                                                      \
    check(napi_set_named_property(env, exports, #name, make(env, napi_create_uint32, name)))

NAPI_MODULE_INIT()
{
    define<start>(env, exports, "start");
    define<leave>(env, exports, "leave");
    define<close>(env, exports, "close");
    define<snapshot>(env, exports, "snapshot");
    define<set_value>(env, exports, "setValue");
    define<get_shared_bool>(env, exports, "getSharedBool");
    define<serve>(env, exports, "serve");
    define<reply>(env, exports, "reply");
    define<request>(env, exports, "request");
    DEFINE_CONSTANT(GB_EVENT_MEMBER);
    DEFINE_CONSTANT(GB_EVENT_DELTA);
    DEFINE_CONSTANT(GB_EVENT_CALL);
    DEFINE_CONSTANT(GB_EVENT_CALL_DONE);
    DEFINE_CONSTANT(GB_EVENT_LAGGED);
    DEFINE_CONSTANT(GB_EVENT_SEED_FAILED);
    DEFINE_CONSTANT(GB_EVENT_PROBLEM);
    DEFINE_CONSTANT(GB_EVENT_REJECTED);
    DEFINE_CONSTANT(GB_EVENT_REPLACED);
    DEFINE_CONSTANT(GB_EVENT_LEFT);
    DEFINE_CONSTANT(GB_PROBLEM_HAS_ENDED);
    DEFINE_CONSTANT(GB_VALUE_STRING);
    DEFINE_CONSTANT(GB_VALUE_TOMBSTONE);
    return exports;
}
