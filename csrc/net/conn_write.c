/* SPDX-License-Identifier: Apache-2.0 */
/* conn_write.c: the output queue of a connection. */
#include "net/conn.h"

#include "platform/alloc.h"
#include "net/guard.h"

static void piece_free(gb_conn *conn, gb_conn_piece *piece)
{
    if (piece != &conn->own_piece) {
        gb_free(conn->set->allocator, piece);
    }
}

void gb_conn_drop_output(gb_conn *conn)
{
    while (conn->first != NULL) {
        gb_conn_piece *piece = conn->first;
        conn->first = piece->next;
        gb_out_deinit(&piece->buffer);
        piece_free(conn, piece);
    }
}

static void conn_release_buffer(const gb_conn *conn, gb_out *buffer)
{
    conn->set->owner->recycle(conn->set->user, buffer);
}

void gb_conn_send(gb_conn *conn, gb_out *buffer)
{
    if (gb_conn_is_tls(conn)) {
        gb_guard_send(conn->guard, buffer);
    } else {
        gb_conn_queue(conn, buffer, buffer->len);
    }
}

void gb_conn_queue(gb_conn *conn, gb_out *buffer, size_t owed)
{
    if (buffer->len == 0 || conn->state == GB_CONN_CLOSED) {
        conn_release_buffer(conn, buffer);
        return;
    }
    if (conn->tunnel != 0) {
        conn->has_output = true;
        gb_slice bytes = gb_slice_make(buffer->base, buffer->len);
        conn->set->owner->tunnel_send(conn->set->user, conn->tunnel, bytes, owed);
        conn_release_buffer(conn, buffer);
        return;
    }
    gb_conn_piece *piece =
        conn->first == NULL ? &conn->own_piece : gb_alloc(conn->set->allocator, sizeof *piece);
    if (piece == NULL) {
        conn_release_buffer(conn, buffer);
        gb_conn_lost(conn, GB_CLOSE_BY_US, UV_ENOMEM);
        return;
    }
    conn->has_output = true;
    *piece = (gb_conn_piece){.buffer = *buffer, .owed = owed};
    gb_out_init(buffer, conn->set->allocator);
    if (conn->first == NULL) {
        conn->first = piece;
    } else {
        conn->last->next = piece;
    }
    conn->last = piece;
    if (!gb_list_node_is_linked(&conn->writing)) {
        gb_list_push_back(&conn->set->writing, &conn->writing);
    }
}

static unsigned conn_gather(const gb_conn *conn, uv_buf_t *bufs, size_t *size)
{
    unsigned count = 0;
    *size = 0;
    for (const gb_conn_piece *piece = conn->first; piece != NULL && count < GB_WRITE_PIECES_MAX;
         piece = piece->next) {
        size_t left = piece->buffer.len - piece->offset;
        if (count > 0 && *size + left > GB_WRITE_SIZE_MAX) {
            break;
        }
        bufs[count] = uv_buf_init((char *)piece->buffer.base + piece->offset, (unsigned)left);
        *size += left;
        count++;
    }
    return count;
}

/* So many bytes have left. */
static void conn_sent(gb_conn *conn, size_t size)
{
    gb_conn_set *set = conn->set;
    size_t left = size;
    size_t reported = 0;
    while (conn->first != NULL) {
        gb_conn_piece *piece = conn->first;
        size_t rest = piece->buffer.len - piece->offset;
        size_t paid = left < piece->owed ? left : piece->owed;
        piece->owed -= paid;
        reported += paid;
        if (left < rest) {
            piece->offset += left;
            left = 0;
            break;
        }
        left -= rest;
        conn->first = piece->next;
        conn_release_buffer(conn, &piece->buffer);
        piece_free(conn, piece);
    }
    GB_ASSERT(left == 0);
    if (conn->state == GB_CONN_OPEN && reported > 0) {
        set->owner->sent(set->user, conn->link, reported);
    }
}

static void on_shutdown(uv_shutdown_t *request, int status)
{
    gb_conn *conn = request->handle->data;
    if (status != 0) {
        gb_conn_abort(conn);
    }
    /* Else the other side closes too, or the timer does. */
}

static void conn_shut(gb_conn *conn)
{
    if (conn->state != GB_CONN_DRAINING || conn->is_shut || conn->first != NULL) {
        return;
    }
    conn->is_shut = true;
    if (uv_shutdown(&conn->shutdown, &conn->uv.stream, on_shutdown) != 0) {
        gb_conn_abort(conn);
    }
}

static void conn_write_failed(gb_conn *conn, int status)
{
    if (conn->state == GB_CONN_DRAINING) {
        gb_conn_abort(conn);
    } else {
        gb_conn_lost(conn, gb_conn_cause(status), status);
    }
}

static void on_written(uv_write_t *request, int status)
{
    gb_conn *conn = request->handle->data;
    conn->is_in_flight = false;
    if (conn->state == GB_CONN_CLOSED) {
        return;
    }
    if (status != 0) {
        conn_write_failed(conn, status);
        return;
    }
    conn_sent(conn, conn->write_size);
    (void)gb_conn_flush(conn);
    conn->set->owner->writable(conn->set->user);
}

/* What did not fit goes with libuv, which watches for room. */
static void conn_write_later(gb_conn *conn)
{
    uv_buf_t bufs[GB_WRITE_PIECES_MAX];
    size_t size;
    unsigned count = conn_gather(conn, bufs, &size);
    conn->write_size = size;
    int status = uv_write(&conn->write, &conn->uv.stream, bufs, count, on_written);
    if (status != 0) {
        conn_write_failed(conn, status);
        return;
    }
    conn->is_in_flight = true;
}

size_t gb_conn_flush(gb_conn *conn)
{
    size_t sent = 0;
    while (!conn->is_in_flight && conn->first != NULL &&
           (conn->state == GB_CONN_OPEN || conn->state == GB_CONN_DRAINING)) {
        uv_buf_t bufs[GB_WRITE_PIECES_MAX];
        size_t size;
        unsigned count = conn_gather(conn, bufs, &size);
        int written = uv_try_write(&conn->uv.stream, bufs, count);
        if (written < 0 && written != UV_EAGAIN) {
            conn_write_failed(conn, written);
            return sent;
        }
        if (written > 0) {
            conn_sent(conn, (size_t)written);
            sent += (size_t)written;
        }
        if (written < 0 || (size_t)written < size) {
            conn_write_later(conn);
        }
    }
    if (!conn->is_in_flight) {
        conn_shut(conn);
    }
    return sent;
}
