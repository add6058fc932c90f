/* SPDX-License-Identifier: Apache-2.0 */
/* sync.c: lets threads of the host wait until the node's own changes are on disk.
 *
 * A round has two phases. First the loop applies the changes that were accepted before the calls it
 * serves. Then the store writes them. Calls that arrive during a round share the next one. */
#include "transport/node/node.h"

#include "platform/err_info.h"

gb_err gb_node_sync(gb_node *node, gb_err_info *info)
{
    gb_loop *loop = node->loop;
    gb_err_info_clear(info);
    if (node->store == NULL) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "the node has no data directory, so its values are in memory only");
    }
    if (pthread_equal(pthread_self(), loop->thread)) {
        return gb_err_info_set(info, GB_EBUSY, 0, "cannot sync on the loop's thread");
    }
    gb_sync_state *sync = &node->sync;
    uint64_t call = atomic_fetch_add(&sync->requested, 1) + 1;
    gb_loop_post(loop, &node->task);
    (void)pthread_mutex_lock(&loop->mutex);
    while (sync->finished < call) {
        (void)pthread_cond_wait(&loop->changed, &loop->mutex);
    }
    gb_err err = call <= sync->failed ? sync->error.code : GB_OK;
    if (err != GB_OK && info != NULL) {
        *info = sync->error;
    }
    (void)pthread_mutex_unlock(&loop->mutex);
    return err;
}

gb_err gb_node_storage_error(const gb_node *node, gb_err_info *info)
{
    if (node->store == NULL) {
        gb_err_info_clear(info);
        return GB_OK;
    }
    return gb_store_describe(node->store, gb_store_status(node->store), info);
}

void gb_node_advance_sync(gb_node *node)
{
    gb_sync_state *sync = &node->sync;
    uint64_t requested = atomic_load(&sync->requested);
    if (sync->phase == GB_SYNC_IDLE && requested > sync->serving) {
        sync->phase = GB_SYNC_APPLYING;
        sync->serving = requested;
        sync->mark = gb_pending_mark(&node->pending);
    }
    if (sync->phase == GB_SYNC_APPLYING && gb_pending_has_passed(&node->pending, sync->mark)) {
        sync->phase = GB_SYNC_WRITING;
        gb_store_sync(node->store);
    }
}

void gb_node_on_synced(void *user, int status)
{
    gb_node *node = user;
    gb_sync_state *sync = &node->sync;
    gb_err_info result;
    gb_err err = gb_store_describe(node->store, status, &result);
    if (err == GB_OK && sync->dropped != GB_OK) {
        err = gb_err_info_set(&result, sync->dropped, 0, "an accepted change was dropped: %s",
                              gb_strerror(sync->dropped));
        sync->dropped = GB_OK;
    }
    (void)pthread_mutex_lock(&node->loop->mutex);
    sync->finished = sync->serving;
    if (err != GB_OK) {
        sync->failed = sync->serving;
        sync->error = result;
    }
    (void)pthread_cond_broadcast(&node->loop->changed);
    (void)pthread_mutex_unlock(&node->loop->mutex);
    sync->phase = GB_SYNC_IDLE;
    gb_node_advance_sync(node);
}
