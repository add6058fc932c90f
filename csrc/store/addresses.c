/* SPDX-License-Identifier: Apache-2.0 */
/* addresses.c: see addresses.h. */
#include "store/addresses.h"

#include <stdio.h>

static const char *const NAMES[ADDRESS_FILE_COUNT] = {
    [ADDRESS_FILE_DEPARTED] = "departed", [ADDRESS_FILE_COUNTED] = "addresses"};

static void encode_counted(gb_buf *file, const gb_allocator *allocator,
                           const gb_stored_addresses *stored)
{
    gb_buf entries;
    gb_buf_init(&entries, allocator, SMALL_FILE_SIZE_MAX);
    for (uint32_t i = 0; i < stored->counted; i++) {
        gb_addresses_file_append(&entries, stored->addresses[i].host, stored->addresses[i].port);
    }
    if (entries.err == GB_OK) {
        gb_addresses_file_encode(file, stored->counted, gb_buf_slice(&entries));
    }
    gb_buf_deinit(&entries);
}

/* Appends the file's entries to `out`. Errors: GB_ESTORE, and `out` keeps its counts. */
static gb_err decode_file(const gb_store *store, store_address_file kind, gb_stored_addresses *out,
                          gb_err_info *info)
{
    gb_slice bytes = gb_buf_slice(&store->addresses[kind]);
    if (kind == ADDRESS_FILE_DEPARTED) {
        return gb_departed_file_decode(bytes, out, info);
    }
    gb_slice entries;
    gb_err err = gb_addresses_file_decode(bytes, &out->counted, &entries, info);
    for (; out->count < out->counted; out->count++) {
        gb_address *address = &out->addresses[out->count];
        address->scope = GB_SCOPE_PUBLIC;
        gb_addresses_file_next(&entries, &address->host, &address->port);
    }
    return err;
}

/* Returns whether the file has changed. Without memory it stays as it is. */
static bool set_file(gb_store *store, store_address_file kind, const gb_stored_addresses *stored)
{
    gb_buf file;
    gb_buf_init(&file, store->allocator, SMALL_FILE_SIZE_MAX);
    if (kind == ADDRESS_FILE_DEPARTED) {
        gb_departed_file_encode(&file, stored);
    } else {
        encode_counted(&file, store->allocator, stored);
    }
    bool is_changed = file.len > 0 && file.err == GB_OK &&
                      !gb_slice_equal(gb_buf_slice(&file), gb_buf_slice(&store->addresses[kind]));
    if (!is_changed) {
        gb_buf_deinit(&file);
        return false;
    }
    gb_buf_deinit(&store->new_addresses[kind]);
    store->new_addresses[kind] = file;
    return true;
}

/* The hosts of new addresses may lie in the former content, so that is replaced last. */
static void adopt_file(gb_store *store, store_address_file kind)
{
    gb_buf_deinit(&store->addresses[kind]);
    gb_buf_init(&store->addresses[kind], store->allocator, SMALL_FILE_SIZE_MAX);
    gb_buf_append_slice(&store->addresses[kind], gb_buf_slice(&store->new_addresses[kind]));
}

static void clear_file(gb_store *store, store_address_file kind)
{
    if (set_file(store, kind, &(gb_stored_addresses){0})) {
        adopt_file(store, kind);
    }
}

bool gb_store_encode_addresses(gb_store *store, const gb_stored_addresses *stored)
{
    uint32_t departed_count = stored->count - stored->counted;
    /* A node that has never known a member creates neither file. */
    bool has_counted = stored->count > 0 || store->addresses[ADDRESS_FILE_COUNTED].len > 0;
    bool has_departed = departed_count > 0 || store->addresses[ADDRESS_FILE_DEPARTED].len > 0;
    bool is_counted_new = has_counted && set_file(store, ADDRESS_FILE_COUNTED, stored);
    bool is_departed_new = has_departed && set_file(store, ADDRESS_FILE_DEPARTED, stored);
    if (is_counted_new) {
        adopt_file(store, ADDRESS_FILE_COUNTED);
    }
    if (is_departed_new) {
        adopt_file(store, ADDRESS_FILE_DEPARTED);
    }
    return is_counted_new || is_departed_new;
}

static gb_err load_file(gb_store *store, store_address_file kind)
{
    gb_buf *file = &store->addresses[kind];
    bool is_there = false;
    gb_err_info info;
    gb_err err = gb_directory_read(&store->directory, NAMES[kind], file, &is_there, &info);
    if (err == GB_OK && is_there) {
        err = decode_file(store, kind, &(gb_stored_addresses){0}, &info);
    }
    if (err == GB_OK || err == GB_ENOMEM) {
        return err;
    }
    (void)snprintf(store->warning, sizeof store->warning,
                   "data directory %.100s: %.100s; ignoring the saved member addresses",
                   store->path, info.text);
    clear_file(store, kind);
    return GB_OK;
}

gb_err gb_store_load_addresses(gb_store *store)
{
    gb_err err = load_file(store, ADDRESS_FILE_COUNTED);
    if (err == GB_OK) {
        err = load_file(store, ADDRESS_FILE_DEPARTED);
    }
    /* An operator removes `addresses` to keep the node away from its former cluster. */
    if (err == GB_OK && store->addresses[ADDRESS_FILE_COUNTED].len == 0 &&
        store->addresses[ADDRESS_FILE_DEPARTED].len > 0) {
        clear_file(store, ADDRESS_FILE_DEPARTED);
    }
    return err;
}

void gb_store_read_addresses(const gb_store *store, gb_stored_addresses *out)
{
    out->count = 0;
    out->counted = 0;
    /* Both were checked when they were loaded, so only an absent file fails. */
    (void)decode_file(store, ADDRESS_FILE_COUNTED, out, NULL);
    (void)decode_file(store, ADDRESS_FILE_DEPARTED, out, NULL);
}

int gb_store_write_addresses(gb_store *store, const store_job *job)
{
    int status = 0;
    for (int kind = 0; kind < ADDRESS_FILE_COUNT && status == 0; kind++) {
        if (job->addresses[kind].len > 0) {
            status = gb_directory_write(&store->directory, NAMES[kind],
                                        gb_buf_slice(&job->addresses[kind]));
        }
    }
    return status;
}
