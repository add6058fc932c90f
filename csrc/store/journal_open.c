/* SPDX-License-Identifier: Apache-2.0 */
/* journal_open.c: recovers, loads and opens the journals of a data directory. Blocking. */
#include "store/job.h"

#include "platform/err_info.h"
#include "runtime/loop/fork.h"
#include "runtime/loop/os.h"
#include "store/compact.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK_ATTEMPTS_MAX 3

static const char *const marks[GB_JOURNAL_KIND_COUNT] = {
    [GB_JOURNAL_OWN] = "has-journal",
    [GB_JOURNAL_SHARED] = "has-shared",
};

static gb_err open_result(const store_journal *journal, int status, gb_err_info *info)
{
    return status == 0 ? GB_OK
                       : gb_err_info_set(info, status == -ENOMEM ? GB_ENOMEM : GB_EIO, status,
                                         "%s: cannot open the file: %s",
                                         gb_journal_name(journal->kind), uv_strerror(status));
}

void gb_store_mark(const gb_store *store, gb_journal_kind kind)
{
    int fd = gb_fd_open(store->directory.fd, marks[kind], O_WRONLY | O_CREAT | O_CLOEXEC);
    if (fd >= 0) {
        (void)gb_fd_close(fd);
    }
}

static gb_err create_own(gb_store *store, store_journal *journal, gb_err_info *info)
{
    uint8_t header[GB_JOURNAL_EMPTY_SIZE];
    gb_journal_encode_header(header, GB_JOURNAL_OWN, NULL);
    gb_journal_encode_length(header + GB_JOURNAL_HEADER_SIZE, sizeof header);
    int status = gb_directory_write(&store->directory, gb_journal_name(GB_JOURNAL_OWN),
                                    gb_slice_make(header, sizeof header));
    journal->loaded =
        (gb_journal_content){.size = sizeof header, .stated_size = sizeof header, .has_seal = true};
    return status == 0 ? GB_OK
                       : gb_err_info_set(info, GB_EIO, status, "cannot write the journal: %s",
                                         uv_strerror(status));
}

/* The journal is missing. Finds out whether there was one. Returns 0 or -errno. */
static int recover_missing(gb_store *store, store_journal *journal)
{
    int dir = store->directory.fd;
    const char *new_name = gb_journal_new_name(journal->kind);
    /* An unfinished rewrite is then the only copy of the values. */
    struct stat at;
    bool has_copy = fstatat(dir, new_name, &at, 0) == 0 &&
                    at.st_size > (off_t)GB_JOURNAL_HEADER_SIZE && S_ISREG(at.st_mode);
    /* A new directory gets its journal before its generation, and `shared` before the mark. The
     * mark is removed, so that the loss is reported once. */
    bool is_lost = journal->kind == GB_JOURNAL_OWN ? has_copy || store->generation != 0
                                                   : unlinkat(dir, marks[journal->kind], 0) == 0;
    journal->loss = !is_lost   ? GB_JOURNAL_NOT_LOST
                    : has_copy ? GB_JOURNAL_LOST_PARTLY
                               : GB_JOURNAL_LOST;
    if (journal->loss != GB_JOURNAL_LOST_PARTLY) {
        return 0;
    }
    return renameat(dir, new_name, dir, gb_journal_name(journal->kind)) == 0 && gb_os_sync(dir) == 0
               ? 0
               : -errno;
}

/* Deals with what a crash or a person has left of the journal. Returns 0 or -errno. */
static int recover(gb_store *store, store_journal *journal)
{
    int fd = gb_fd_open(store->directory.fd, gb_journal_name(journal->kind), O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? recover_missing(store, journal) : -errno;
    }
    struct stat at;
    int status = fstat(fd, &at) == 0 ? 0 : -errno;
    if (status == 0) {
        const gb_journal_file file = gb_journal_file_of(journal->kind, &fd, (uint64_t)at.st_size);
        status = gb_compact_recover(store->allocator, &file);
    }
    (void)gb_fd_close(fd);
    return status;
}

/* Takes `fd`. */
static gb_err load(gb_store *store, store_journal *journal, int fd, gb_err_info *info)
{
    FILE *file = fdopen(fd, "rb");
    if (file == NULL) {
        (void)gb_fd_close(fd);
        return open_result(journal, -ENOMEM, info);
    }
    gb_err err =
        gb_journal_load(store->allocator, file, journal->kind, wall_ms(), &journal->loaded, info);
    gb_fork_postpone();
    gb_fd_disown(fd);
    (void)fclose(file);
    gb_fork_allow();
    return err;
}

/* Whether the file lacks something that was once on the disk. */
static bool was_cut(const gb_store *store, const store_journal *journal)
{
    const gb_journal_content *loaded = &journal->loaded;
    if (loaded->has_seal || loaded->has_gap) {
        return loaded->size < loaded->stated_size;
    }
    /* Every release creates `shared` with a seal, but up to 0.3 a new `journal` had only a header.
     */
    struct stat mark;
    return journal->kind == GB_JOURNAL_SHARED ||
           (loaded->size == GB_JOURNAL_HEADER_SIZE &&
            fstatat(store->directory.fd, marks[journal->kind], &mark, 0) == 0);
}

/* Also cuts off what was torn. Returns 0 or -errno. */
static int open_for_appending(const gb_store *store, store_journal *journal)
{
    journal->fd =
        gb_fd_open(store->directory.fd, gb_journal_name(journal->kind), O_WRONLY | O_CLOEXEC);
    if (journal->fd < 0 ||
        (journal->loaded.torn_size > 0 &&
         (ftruncate(journal->fd, (off_t)journal->size) != 0 || gb_os_sync(journal->fd) != 0))) {
        return -errno;
    }
    if (journal->kind == GB_JOURNAL_SHARED || journal->states_length) {
        gb_store_mark(store, journal->kind);
    }
    return 0;
}

static gb_err check_once(gb_store *store, store_journal *journal, gb_err_info *info)
{
    /* The node will need the permission to write. */
    int fd = gb_fd_open(store->directory.fd, gb_journal_name(journal->kind), O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return open_result(journal, errno == ENOENT ? 0 : -errno, info);
    }
    /* During a compaction the entries move, and a start repairs the file before it loads it. */
    uint8_t header[GB_JOURNAL_HEADER_SIZE];
    struct stat at;
    gb_journal_gap gap;
    if (fstat(fd, &at) == 0 && pread(fd, header, sizeof header, 0) == (ssize_t)sizeof header &&
        gb_journal_decode_gap(header, (uint64_t)at.st_size, &gap)) {
        (void)gb_fd_close(fd);
        return GB_OK;
    }
    gb_err err = load(store, journal, fd, info);
    gb_journal_content_deinit(store->allocator, &journal->loaded);
    return err;
}

gb_err gb_store_check_journal(gb_store *store, store_journal *journal, gb_err_info *info)
{
    /* A write of the running node can look like damage, but only damage stays. */
    gb_err err = GB_ESTORE;
    for (int attempt = 0; attempt < CHECK_ATTEMPTS_MAX && err != GB_OK; attempt++) {
        gb_err_info_clear(info);
        err = check_once(store, journal, info);
    }
    return err;
}

gb_err gb_store_open_journal(gb_store *store, store_journal *journal, gb_err_info *info)
{
    int status = recover(store, journal);
    if (status != 0) {
        return open_result(journal, status, info);
    }
    int fd = gb_fd_open(store->directory.fd, gb_journal_name(journal->kind), O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno != ENOENT) {
        return open_result(journal, -errno, info);
    }
    bool is_own = journal->kind == GB_JOURNAL_OWN;
    gb_err err = fd >= 0  ? load(store, journal, fd, info)
                 : is_own ? create_own(store, journal, info)
                          : GB_OK;
    if (err != GB_OK) {
        return err;
    }
    /* The rest of an interrupted rewrite may be what fills the disk. */
    (void)unlinkat(store->directory.fd, gb_journal_new_name(journal->kind), 0);
    journal->has_gap = journal->loaded.has_gap;
    journal->size = journal->loaded.size;
    store_plan_compaction(journal, journal->loaded.live_size);
    if (fd < 0 && !is_own) {
        return GB_OK;
    }
    journal->states_length = journal->loaded.stated_size != 0;
    journal->is_damaged = journal->loss == GB_JOURNAL_LOST_PARTLY || was_cut(store, journal);
    journal->should_rewrite = journal->is_damaged || !journal->states_length;
    journal->is_behind = journal->is_damaged && !is_own;
    return open_result(journal, open_for_appending(store, journal), info);
}
