/* SPDX-License-Identifier: Apache-2.0 */
/* test_stored_damage.c: a node starts with a damaged file, runs apart, and meets a healthy member.
 */
#include "kit/shared_kit.h"

#include "platform/bytes.h"
#include "platform/crc32c.h"
#include "platform/rng.h"
#include "store/journal.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { SHARED, JOURNAL, GENERATION, ADDRESSES, CLUSTER_ID, FILE_COUNT };
enum { VALUE_COUNT = 24 };
enum { ENTRY_HEAD_SIZE = 12, SEAL_SIZE = GB_JOURNAL_ENTRY_FIXED_SIZE };

static const char *const names[FILE_COUNT] = {"shared", "journal", "generation", "addresses",
                                              "cluster-id"};

typedef struct image {
    uint8_t bytes[16384];
    size_t size;
} image;

typedef struct scene {
    kit k;
    int reserved;            /* the socket that has the stored address */
    image files[FILE_COUNT]; /* of the node "sick", undamaged */
} scene;

typedef struct text {
    char bytes[512];
} text;

static text path_of(scene *s, const char *node, const char *name)
{
    text path;
    (void)snprintf(path.bytes, sizeof path.bytes, "%s/%s/%s", kit_directory(&s->k), node, name);
    return path;
}

static text key_of(const char *prefix, unsigned number)
{
    text key;
    (void)snprintf(key.bytes, sizeof key.bytes, "%s %u", prefix, number);
    return key;
}

static void read_file(scene *s, int file, image *out)
{
    gb_test *t = s->k.t;
    FILE *stream = fopen(path_of(s, "sick", names[file]).bytes, "rb");
    expect_not_null(stream);
    out->size = fread(out->bytes, 1, sizeof out->bytes, stream);
    expect_int(fclose(stream), 0);
    expect_true(out->size < sizeof out->bytes);
}

static void write_file(scene *s, const char *node, int file, const image *content)
{
    gb_test *t = s->k.t;
    (void)unlink(path_of(s, node, names[file]).bytes);
    FILE *stream = fopen(path_of(s, node, names[file]).bytes, "wb");
    expect_not_null(stream);
    expect_uint(fwrite(content->bytes, 1, content->size, stream), content->size);
    expect_int(fclose(stream), 0);
}

static gb_err open_node(scene *s, const char *name, const gb_node *seed, gb_node **node,
                        gb_err_info *info)
{
    const text directory = path_of(s, name, "");
    const gb_endpoint endpoint = {"127.0.0.1", seed == NULL ? 0 : gb_node_port(seed)};
    gb_node_options options = kit_options(name);
    options.cluster = "default"; /* only an unnamed cluster has the file `cluster-id` */
    options.data_directory = directory.bytes;
    options.seeds = &endpoint;
    options.seed_count = seed == NULL ? 0 : 1;
    return gb_node_open(s->k.loop, &options, node, info);
}

typedef struct purge_watch {
    gb_node *node;
    uint64_t until;
} purge_watch;

static bool has_purged(void *user)
{
    const purge_watch *watch = user;
    return shared_stats(watch->node).purged_until >= watch->until;
}

static void purge(scene *s, gb_node *node, const char *prefix)
{
    gb_test *t = s->k.t;
    purge_watch watch = {node, shared_stats(node).purged_until + 1};
    const gb_config_entry settings[] = {
        {.key = S("Cluster.MaxSharedTombstones"), .text = S("8")},
        {.key = S("Cluster.GossipInterval"), .text = S("10ms")},
        {.key = S("Cluster.HeartbeatInterval"), .text = S("10ms")},
    };
    expect_ok(gb_bridge_use_config_file(node, settings, 3));
    expect_ok(gb_node_join(node));
    kit_expect_event(&s->k, node, GB_EVENT_CONFIG);
    for (unsigned i = 0; i < 9; i++) {
        expect_ok(shared_delete(node, key_of(prefix, i).bytes));
    }
    kit_wait(&s->k, "a purge", has_purged, &watch);
}

static void set_values(gb_test *t, gb_node *node, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        expect_ok(gb_node_set_shared_string(node, "test", key_of("key", i).bytes, "v",
                                            i % 2 == 0 ? 0 : 3600000));
        expect_ok(kit_set(node, key_of("key", i).bytes, "v"));
    }
    expect_ok(gb_node_sync(node, NULL));
    expect_ok(gb_node_sync_shared(node, NULL));
}

/* The stored address must refuse connections, and not become that of another test's node. */
static void reserve_address(scene *s)
{
    gb_test *t = s->k.t;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    s->reserved = socket(AF_INET, SOCK_STREAM, 0);
    expect_int(bind(s->reserved, (struct sockaddr *)&address, size), 0);
    expect_int(getsockname(s->reserved, (struct sockaddr *)&address, &size), 0);
    image *file = &s->files[ADDRESSES];
    gb_store_be16(file->bytes + file->size - 6, ntohs(address.sin_port));
    gb_store_be32(file->bytes + file->size - 4, gb_crc32c(0, file->bytes, file->size - 4));
}

static bool has_small_files(void *s)
{
    return access(path_of(s, "sick", names[ADDRESSES]).bytes, F_OK) == 0 &&
           access(path_of(s, "sick", names[CLUSTER_ID]).bytes, F_OK) == 0;
}

/* The purge rewrites `shared` in hash order, and appended values follow. */
static void scene_open(scene *s, gb_test *t)
{
    kit_open(&s->k, t);
    gb_node *sick;
    gb_node *healthy;
    expect_ok(open_node(s, "sick", NULL, &sick, NULL));
    set_values(t, sick, 0, VALUE_COUNT - 8);
    purge(s, sick, "before");
    set_values(t, sick, VALUE_COUNT - 8, VALUE_COUNT - 4);
    set_values(t, sick, VALUE_COUNT - 4, VALUE_COUNT);
    expect_ok(open_node(s, "healthy", sick, &healthy, NULL));
    expect_ok(gb_node_join(healthy));
    kit_wait(&s->k, "the addresses are stored", has_small_files, s);
    expect_ok(gb_node_close(sick));
    expect_ok(gb_node_close(healthy));
    for (int file = 0; file < FILE_COUNT; file++) {
        read_file(s, file, &s->files[file]);
    }
    reserve_address(s);
}

static void scene_close(scene *s)
{
    (void)close(s->reserved);
    kit_close(&s->k);
}

static void reset_directories(scene *s)
{
    for (int file = 0; file < FILE_COUNT; file++) {
        write_file(s, "sick", file, &s->files[file]);
        if (file != GENERATION) {
            write_file(s, "healthy", file, &s->files[file]);
        }
    }
}

static bool copy_loss(void *user, const gb_problem *problem)
{
    text *out = user;
    if (gb_slice_equal(problem->code, S("data_directory_incomplete"))) {
        (void)snprintf(out->bytes, sizeof out->bytes, "%.*s", (int)problem->detail.len,
                       (const char *)problem->detail.base);
    }
    return true;
}

/* A NULL `part`: the node reports no loss. */
static void expect_loss(gb_test *t, gb_node *node, const char *part)
{
    text loss = {""};
    expect_ok(gb_node_problems(node, copy_loss, &loss));
    if (part == NULL || strstr(loss.bytes, part) == NULL) {
        expect_str(loss.bytes, part == NULL ? "" : part);
    }
}

static size_t next_boundary(const image *journal, size_t at)
{
    return at == 0 ? GB_JOURNAL_HEADER_SIZE
                   : at + ENTRY_HEAD_SIZE + gb_load_be32(journal->bytes + at);
}

/* What a node must report about a journal that was cut at `at`. */
static text expected_loss(const image *journal, size_t at)
{
    size_t kept = 0;
    while (next_boundary(journal, kept) <= at) {
        kept = next_boundary(journal, kept);
    }
    text loss = {"everything after byte 12 is missing"};
    size_t whole = journal->size - SEAL_SIZE;
    if (kept >= GB_JOURNAL_EMPTY_SIZE) {
        (void)snprintf(loss.bytes, sizeof loss.bytes, ": %zu of %zu bytes are missing",
                       whole - kept, whole);
    }
    return loss;
}

static void meet_healthy(scene *s, gb_node *sick)
{
    gb_test *t = s->k.t;
    gb_node *healthy;
    expect_ok(shared_set(sick, "last", "v"));
    expect_ok(open_node(s, "healthy", sick, &healthy, NULL));
    expect_loss(t, healthy, NULL);
    expect_ok(gb_node_join(healthy));
    shared_wait(&s->k, healthy, "last", "v");
    kit_wait(&s->k, "the purge arrives", has_purged,
             &(purge_watch){healthy, shared_stats(sick).purged_until});
    for (unsigned i = 0; i < VALUE_COUNT; i++) {
        expect_true(shared_has(healthy, key_of("key", i).bytes, "v"));
        shared_wait(&s->k, sick, key_of("key", i).bytes, "v");
    }
    expect_ok(gb_node_close(healthy));
}

/* Flips the bits of `mask` in the byte `at`. With a mask of 0 it cuts the file there. */
static void run_case(scene *s, int file, size_t at, uint8_t mask)
{
    gb_test *t = s->k.t;
    image damaged = s->files[file];
    bool is_journal = file == SHARED || file == JOURNAL;
    /* The last seal holds no data, and a crash can tear it too. */
    bool is_harmless = is_journal && at >= damaged.size - SEAL_SIZE;
    damaged.bytes[at] ^= mask;
    damaged.size = mask == 0 ? at : damaged.size;
    reset_directories(s);
    write_file(s, "sick", file, &damaged);

    gb_node *sick;
    gb_err_info info;
    gb_err err = open_node(s, "sick", NULL, &sick, &info);
    text cause;
    (void)snprintf(cause.bytes, sizeof cause.bytes, "%s: damaged at byte", names[file]);
    if (file == GENERATION ||
        (is_journal && !is_harmless && (mask != 0 || at < GB_JOURNAL_HEADER_SIZE))) {
        expect_err(err, GB_ESTORE);
        expect_not_null(strstr(info.text, cause.bytes));
        return;
    }
    expect_ok(err);
    cause = is_journal ? expected_loss(&s->files[file], at) : cause;
    expect_loss(t, sick, is_harmless ? NULL : cause.bytes);
    for (unsigned i = 0; i < VALUE_COUNT && is_harmless; i++) {
        expect_true(shared_has(sick, key_of("key", i).bytes, "v"));
        expect_true(kit_has(sick, "sick", key_of("key", i).bytes, "v"));
    }
    if (file == SHARED) {
        purge(s, sick, "apart");
    } else {
        expect_ok(gb_node_join(sick));
    }
    meet_healthy(s, sick);
    expect_ok(gb_node_close(sick));
}

GB_TEST(stored_damage, every_cut_and_flipped_byte_is_noticed_and_harms_no_other_member)
{
    const char *is_long = getenv("GB_TEST_LONG");
    int case_count = is_long != NULL && strcmp(is_long, "1") == 0 ? 200 : 20;
    scene s;
    scene_open(&s, t);
    for (int file = 0; file < FILE_COUNT; file++) {
        const image *whole = &s.files[file];
        for (size_t at = 0; (file == SHARED || file == JOURNAL) && at < whole->size;
             at = next_boundary(whole, at)) {
            run_case(&s, file, at, 0);
        }
        gb_rng rng;
        gb_rng_init(&rng, (uint64_t)file + 1);
        for (int i = 0; i < case_count; i++) {
            size_t at = (size_t)gb_rng_below(&rng, whole->size);
            run_case(&s, file, at, (uint8_t)(i % 2 == 0 ? 0 : 1 + gb_rng_below(&rng, 255)));
        }
    }
    scene_close(&s);
}

static void restart(scene *s, const char *loss)
{
    gb_test *t = s->k.t;
    gb_node *node;
    expect_ok(open_node(s, "sick", NULL, &node, NULL));
    expect_loss(t, node, loss);
    expect_ok(gb_node_close(node));
}

GB_TEST(stored_damage, shared_counts_as_damaged_until_it_is_rewritten)
{
    scene s;
    scene_open(&s, t);
    s.files[SHARED].size -= SEAL_SIZE + 1;
    reset_directories(&s);
    const text obstacle = path_of(&s, "sick", "shared.new");
    expect_int(mkdir(obstacle.bytes, 0700), 0);
    gb_node *node;
    expect_ok(open_node(&s, "sick", NULL, &node, NULL));
    expect_ok(gb_node_set_shared_bytes(node, "test", "large", s.files[SHARED].bytes, 1000, 0));
    expect_err(gb_node_sync_shared(node, NULL), GB_ESTORE);
    expect_err(gb_node_close(node), GB_ESTORE);
    expect_int(rmdir(obstacle.bytes), 0);
    restart(&s, "bytes are missing");
    restart(&s, NULL);
    scene_close(&s);
}

/* Appends a seal as releases up to 0.3 write it. */
static void append_old_seal(image *file)
{
    uint8_t *seal = file->bytes + file->size;
    gb_journal_encode_length(seal, 0);
    gb_store_be64(seal + ENTRY_HEAD_SIZE + 2, file->size);
    gb_store_be32(seal + 8, gb_crc32c(0, seal + ENTRY_HEAD_SIZE, SEAL_SIZE - ENTRY_HEAD_SIZE));
    file->size += SEAL_SIZE;
}

GB_TEST(stored_damage, a_file_that_an_earlier_release_shrank_is_whole_and_gets_its_length_again)
{
    scene s;
    scene_open(&s, t);
    for (int file = SHARED; file <= JOURNAL; file++) {
        reset_directories(&s);
        image shrunk = s.files[file];
        shrunk.size = next_boundary(&shrunk, GB_JOURNAL_EMPTY_SIZE);
        append_old_seal(&shrunk);
        write_file(&s, "sick", file, &shrunk);
        restart(&s, NULL);
        expect_int(truncate(path_of(&s, "sick", names[file]).bytes, GB_JOURNAL_EMPTY_SIZE), 0);
        restart(&s, "bytes are missing");
        restart(&s, NULL);
    }
    scene_close(&s);
}
