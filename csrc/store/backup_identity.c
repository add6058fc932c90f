/* SPDX-License-Identifier: Apache-2.0 */
/* backup_identity.c: the names, ids and addresses in a backup. See goferbroke_backup.h. */
#include "net/address.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "store/job.h"

#include <goferbroke_backup.h>

#include <string.h>

typedef struct restored_file {
    gb_directory directory;
    gb_buf bytes; /* empty if the file is missing */
} restored_file;

/* `file` needs restored_file_close also after an error. */
static gb_err restored_file_open(restored_file *file, const char *directory, const char *name,
                                 gb_err_info *info)
{
    file->directory = (gb_directory){.fd = -1, .lock_fd = -1};
    gb_buf_init(&file->bytes, gb_allocator_default(), SMALL_FILE_SIZE_MAX);
    gb_err err = gb_directory_inspect(&file->directory, directory, info);
    if (err != GB_OK || file->directory.fd < 0) {
        return err;
    }
    bool is_there = false;
    return gb_directory_read(&file->directory, name, &file->bytes, &is_there, info);
}

static void restored_file_close(restored_file *file)
{
    gb_buf_deinit(&file->bytes);
    gb_directory_close(&file->directory);
}

static void restored_visit_addresses(gb_slice bytes, gb_backup_lines_visitor *visit, void *user)
{
    uint32_t count = 0;
    gb_slice rest;
    bool wants_more = gb_addresses_file_decode(bytes, &count, &rest, NULL) == GB_OK;
    for (uint32_t i = 0; wants_more && i < count; i++) {
        gb_slice host;
        uint16_t port;
        gb_addresses_file_next(&rest, &host, &port);
        char host_text[GB_HOST_SIZE_MAX + 1] = {0};
        GB_ASSERT(host.len < sizeof host_text);
        memcpy(host_text, host.base, host.len);
        char text[GB_HOST_SIZE_MAX + sizeof "[]:65535"];
        gb_address_text(host_text, port, text, sizeof text);
        wants_more = visit(user, gb_slice_from_str(text));
    }
}

gb_err gb_backup_list_addresses(const char *directory, gb_backup_lines_visitor *visit, void *user,
                                gb_err_info *info)
{
    restored_file file;
    gb_err err = restored_file_open(&file, directory, "addresses", info);
    if (err == GB_OK) {
        restored_visit_addresses(gb_buf_slice(&file.bytes), visit, user);
    }
    restored_file_close(&file);
    return err;
}

static bool restored_name_fits(const char *name)
{
    return name[0] != '\0' && strlen(name) <= GB_NAME_SIZE_MAX;
}

static gb_err restored_write_generation(restored_file *file, uint64_t generation,
                                        const char *cluster, const char *name, gb_err_info *info)
{
    gb_buf_truncate(&file->bytes, 0);
    gb_generation_encode(&file->bytes, generation, gb_slice_from_str(cluster),
                         gb_slice_from_str(name));
    if (file->bytes.err != GB_OK) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "out of memory");
    }
    int status = gb_directory_write(&file->directory, "generation", gb_buf_slice(&file->bytes));
    if (status != 0) {
        return gb_err_info_set(info, GB_EIO, status, "generation: %s", uv_strerror(status));
    }
    return GB_OK;
}

gb_err gb_backup_rename(const char *directory, const char *cluster, const char *name,
                        const char *new_cluster, const char *new_name, gb_err_info *info)
{
    if (!restored_name_fits(new_cluster) || !restored_name_fits(new_name)) {
        return gb_err_info_set(info, GB_EINVAL, 0, "a name must have 1 to %d bytes",
                               GB_NAME_SIZE_MAX);
    }
    restored_file file;
    uint64_t generation = 0;
    gb_err err = restored_file_open(&file, directory, "generation", info);
    if (err == GB_OK) {
        err = gb_generation_decode(gb_buf_slice(&file.bytes), gb_slice_from_str(cluster),
                                   gb_slice_from_str(name), &generation, info);
    }
    if (err == GB_OK) {
        err = restored_write_generation(&file, generation, new_cluster, new_name, info);
    }
    restored_file_close(&file);
    return err;
}

bool gb_backup_ids_match(gb_slice file, gb_slice other_file)
{
    gb_cluster_ids ids = {0};
    gb_cluster_ids other_ids = {0};
    return gb_ids_file_decode(file, &ids, NULL) == GB_OK &&
           gb_ids_file_decode(other_file, &other_ids, NULL) == GB_OK &&
           gb_cluster_ids_intersect(&ids, &other_ids);
}
