/* SPDX-License-Identifier: Apache-2.0 */
/* bio.c: a BIO that reads fed bytes and appends to the caller's buffer. */
#ifndef GB_WITHOUT_TLS

#include "tls/bio.h"

#include "codec/out.h"

/* A small input buffer is kept, so that heartbeats allocate nothing here. */
#define INPUT_KEPT_MAX 2048
/* Enough for any alert or key update. */
#define HELD_MAX 1024

static bool append(gb_out *out, const void *bytes, size_t len)
{
    if (gb_out_reserve(out, len) != GB_OK) {
        return false;
    }
    if (len > 0) {
        memcpy(out->base + out->len, bytes, len);
        out->len += len;
    }
    return true;
}

static int on_write(BIO *handle, const char *bytes, size_t len, size_t *written)
{
    gb_bio *bio = BIO_get_data(handle);
    if (bio->is_out_of_memory || (bio->wire == NULL && bio->held.len + len > HELD_MAX)) {
        return 0;
    }
    if (!append(bio->wire != NULL ? bio->wire : &bio->held, bytes, len)) {
        bio->is_out_of_memory = true;
        return 0;
    }
    *written = len;
    return 1;
}

static size_t read_fed(gb_bio *bio, char *out, size_t capacity)
{
    size_t available = bio->input.len - bio->input_offset;
    size_t size = available < capacity ? available : capacity;
    memcpy(out, bio->input.base + bio->input_offset, size);
    bio->input_offset += size;
    if (bio->input_offset == bio->input.len) {
        bio->input_offset = 0;
        gb_out_clear(&bio->input);
        if (bio->input.capacity > INPUT_KEPT_MAX) {
            gb_out_deinit(&bio->input);
        }
    }
    return size;
}

static size_t read_lent(gb_bio *bio, char *out, size_t capacity)
{
    size_t size = bio->lent.len < capacity ? bio->lent.len : capacity;
    memcpy(out, bio->lent.base, size);
    bio->lent = gb_slice_make(bio->lent.base + size, bio->lent.len - size);
    return size;
}

static int on_read(BIO *handle, char *out, size_t capacity, size_t *size)
{
    gb_bio *bio = BIO_get_data(handle);
    BIO_clear_retry_flags(handle);
    if (capacity == 0 || !gb_bio_has_input(bio)) {
        *size = 0;
        BIO_set_retry_read(handle);
        return 0;
    }
    *size = bio->input.len > 0 ? read_fed(bio, out, capacity) : read_lent(bio, out, capacity);
    return 1;
}

static long on_control(BIO *handle, int command, long number, void *pointer)
{
    (void)handle;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *gb_bio_make_method(void)
{
    /* No index of its own: a process has only 127 of them, and every reload makes a method. */
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "goferbroke");
    if (method != NULL) {
        (void)BIO_meth_set_write_ex(method, on_write);
        (void)BIO_meth_set_read_ex(method, on_read);
        (void)BIO_meth_set_ctrl(method, on_control);
    }
    return method;
}

BIO *gb_bio_init(gb_bio *bio, const gb_allocator *allocator, const BIO_METHOD *method)
{
    *bio = (gb_bio){0};
    gb_out_init(&bio->input, allocator);
    gb_out_init(&bio->held, allocator);
    BIO *handle = BIO_new(method);
    if (handle != NULL) {
        BIO_set_data(handle, bio);
        BIO_set_init(handle, 1);
    }
    return handle;
}

void gb_bio_deinit(gb_bio *bio)
{
    gb_out_deinit(&bio->input);
    gb_out_deinit(&bio->held);
}

gb_err gb_bio_feed(gb_bio *bio, gb_slice bytes)
{
    if (bio->input_offset > 0) {
        bio->input.len -= bio->input_offset;
        memmove(bio->input.base, bio->input.base + bio->input_offset, bio->input.len);
        bio->input_offset = 0;
    }
    return append(&bio->input, bytes.base, bytes.len) ? GB_OK : GB_ENOMEM;
}

void gb_bio_attach(gb_bio *bio, gb_out *wire)
{
    bio->wire = wire;
    if (bio->held.len > 0) {
        if (!append(wire, bio->held.base, bio->held.len)) {
            bio->is_out_of_memory = true;
        }
        gb_out_deinit(&bio->held);
    }
}

void gb_bio_detach(gb_bio *bio)
{
    bio->wire = NULL;
}

#endif
