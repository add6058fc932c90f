// SPDX-License-Identifier: Apache-2.0
// A member in C++17, on the event loop of Asio. The arguments are keys and values:
//   member Name cpp-1 Port 0 Seeds localhost
#include <goferbroke/binding_c.h>

#include <asio/io_context.hpp>
#include <asio/posix/stream_descriptor.hpp>
#include <asio/post.hpp>
#include <asio/signal_set.hpp>

#include <csignal>
#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>

namespace
{

template <typename T> using Owned = std::unique_ptr<T, void (*)(T *)>;

void check(gb_err err, const std::string &action)
{
    if (err != GB_OK) {
        throw std::runtime_error("cannot " + action + ": " + gb_strerror(err));
    }
}

// One failed call must not end the member.
template <typename Work> void log_errors(Work work)
{
    try {
        work();
    } catch (const std::runtime_error &error) {
        std::cerr << error.what() << '\n';
    }
}

std::string read(const uint8_t *(*accessor)(const gb_event *, size_t *), const gb_event *event)
{
    size_t size;
    const uint8_t *bytes = accessor(event, &size);
    return {bytes, bytes + size};
}

Owned<gb_node> start_node(int argc, char **argv)
{
    Owned<gb_config> config(gb_config_new(), gb_config_free);
    for (int i = 1; i < argc; i += 2) {
        gb_config_set(config.get(), argv[i], argv[i + 1], nullptr); // gb_node_start reports errors
    }
    Owned<gb_err_info> info(gb_err_info_new(), gb_err_info_free);
    gb_node *node;
    if (gb_node_start(config.get(), &node, info.get()) != GB_OK) {
        throw std::runtime_error(gb_err_info_text(info.get()));
    }
    // gb_node_stop also leaves, if an exception ends the program.
    return {node, [](gb_node *ended) {
                log_errors([ended] { check(gb_node_stop(ended, nullptr), "close the node"); });
            }};
}

class Member
{
  public:
    Member(asio::io_context &loop, gb_node *node)
        : loop_(loop), node_(node), events_(loop, gb_node_event_fd(node))
    {
        // These fail if the cluster has rejected the node already. An event then gives the reason.
        log_errors([node] {
            check(gb_node_serve_topic(node, "greet", true), "serve");
            check(gb_node_set_string(node, "app", "language", "C++", 0), "set a value");
        });
        asio::post(loop, [this] { take_events(); });
    }

    // The descriptor belongs to the node, so Asio must not close it.
    ~Member()
    {
        events_.release();
    }

    int exit_status() const
    {
        return exit_status_.value_or(1);
    }

  private:
    void take_events()
    {
        const gb_event *event;
        while (!exit_status_ && gb_node_event_next(node_, &event) == GB_OK) {
            log_errors([&] { handle(event); });
            gb_event_release(node_, event);
        }
        if (exit_status_) {
            loop_.stop();
            return;
        }
        events_.async_wait(events_.wait_read, [this](const std::error_code &error) {
            if (error) {
                throw std::system_error(error, "cannot wait for events");
            }
            take_events();
        });
    }

    void handle(const gb_event *event)
    {
        static const char *const status_names[] = {"alive", "suspect", "dead", "left"};
        std::string name = read(gb_event_name, event);
        std::string text = read(gb_event_text, event);
        switch (gb_event_kind(event)) {
        case GB_EVENT_MEMBER:
            std::cout << name << " is " << status_names[gb_event_status(event)] << std::endl;
            break;
        case GB_EVENT_DELTA:
            on_value(name, event);
            break;
        case GB_EVENT_CALL:
            on_request(event);
            break;
        case GB_EVENT_CALL_DONE:
            check(gb_event_code(event), "greet " + name);
            std::cout << name << " says: " << read(gb_event_payload, event) << std::endl;
            break;
        case GB_EVENT_LAGGED:
            handle_snapshot();
            break;
        case GB_EVENT_SEED_FAILED:
            std::cerr << "cannot join yet: " << text << '\n';
            break;
        case GB_EVENT_PROBLEM: {
            bool has_ended = (gb_event_flags(event) & GB_PROBLEM_HAS_ENDED) != 0;
            std::cerr << "problem " << name << ": " << (has_ended ? "ended" : text) << '\n';
            break;
        }
        case GB_EVENT_REJECTED:
        case GB_EVENT_REPLACED:
            std::cerr << "stopped: " << text << '\n';
            exit_status_ = 1;
            break;
        case GB_EVENT_LEFT:
            exit_status_ = 0;
            break;
        default:
            break;
        }
    }

    void handle_snapshot()
    {
        gb_snapshot *taken;
        check(gb_node_snapshot(node_, nullptr, &taken), "take a snapshot");
        Owned<gb_snapshot> snapshot(taken, gb_snapshot_free);
        while (const gb_event *event = gb_snapshot_next(snapshot.get())) {
            log_errors([&] { handle(event); });
        }
    }

    void on_value(const std::string &owner, const gb_event *event)
    {
        std::string group = read(gb_event_group, event);
        std::string key = read(gb_event_key, event);
        gb_value_type type = gb_event_value_type(event);
        if (group == "in") {
            std::string value = read(gb_event_value, event);
            check(gb_node_set_value(node_, "out", key.data(), key.size(), type, value.data(),
                                    value.size(), 0),
                  "copy a value");
        } else if (group == "app" && key == "language" && type != GB_VALUE_TOMBSTONE) {
            const std::string payload = "C++";
            uint64_t id;
            check(gb_node_request(node_, owner.c_str(), "greet", payload.data(), payload.size(),
                                  5000, &id, nullptr),
                  "send a request");
        }
    }

    void on_request(const gb_event *event)
    {
        bool sale = false;
        gb_node_get_shared_as_bool(node_, "flags", "sale", &sale); // an error keeps the default
        std::string answer =
            "hello, " + read(gb_event_payload, event) + (sale ? "; the sale is on" : "");
        check(gb_node_reply(node_, gb_event_call(event), GB_OK, answer.data(), answer.size()),
              "answer");
    }

    asio::io_context &loop_;
    gb_node *node_;
    asio::posix::stream_descriptor events_;
    std::optional<int> exit_status_; // empty while the node runs
};

} // namespace

int main(int argc, char **argv)
{
    try {
        asio::io_context loop;
        asio::signal_set signals(loop, SIGTERM, SIGINT);
        Owned<gb_node> node = start_node(argc, argv);
        Member member(loop, node.get());
        // This fails only if the node has stopped already, and an event reports that.
        signals.async_wait([&](const std::error_code &, int) { gb_node_leave(node.get()); });
        loop.run();
        return member.exit_status();
    } catch (const std::exception &error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
