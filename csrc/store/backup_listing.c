/* SPDX-License-Identifier: Apache-2.0 */
/* backup_listing.c: lists the shared values of a backup. See goferbroke_backup.h. */
#include "engine/shared/value_form.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "store/batch_line.h"
#include "store/job.h"

#include <goferbroke_backup.h>

#include <stdlib.h>

/* The other groups of the file have bookkeeping. */
static bool listing_has_user_group(const gb_record *record)
{
    gb_slice group = gb_record_group(record);
    return gb_is_shared_group(group) && group.len > GB_SHARED_PREFIX_SIZE;
}

static int listing_compare(const void *left, const void *right)
{
    const gb_record *a = ((const gb_journal_delta *)left)->record;
    const gb_record *b = ((const gb_journal_delta *)right)->record;
    int order = gb_slice_compare(gb_record_group(a), gb_record_group(b));
    return order != 0 ? order : gb_slice_compare(gb_record_key(a), gb_record_key(b));
}

static gb_err listing_load(gb_slice bytes, gb_journal_content *content, gb_err_info *info)
{
    if (bytes.len < GB_JOURNAL_EMPTY_SIZE) {
        return gb_err_info_set(info, GB_ESTORE, 0, "shared: the file was cut short");
    }
    FILE *file = fmemopen((void *)(uintptr_t)bytes.base, bytes.len, "rb");
    if (file == NULL) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "out of memory");
    }
    gb_err err =
        gb_journal_load(gb_allocator_default(), file, GB_JOURNAL_SHARED, wall_ms(), content, info);
    (void)fclose(file);
    if (err != GB_OK) {
        return err;
    }
    if (content->torn_size > 0 || content->size < content->stated_size) {
        return gb_err_info_set(info, GB_ESTORE, 0, "shared: the file was cut short");
    }
    for (size_t i = 0; i < content->count; i++) {
        const gb_record *record = content->deltas[i].record;
        if (listing_has_user_group(record) && !gb_write_is_valid(record)) {
            return gb_err_info_set(info, GB_ESTORE, 0, "shared: a value is invalid");
        }
    }
    return GB_OK;
}

static void listing_append(gb_buf *lines, const gb_journal_delta *delta, gb_slice group,
                           uint64_t now_ms)
{
    bool has_expired = delta->expires_ms != 0 && delta->expires_ms <= now_ms;
    if (has_expired || !listing_has_user_group(delta->record)) {
        return;
    }
    gb_shared_value value;
    gb_shared_view(delta->record, 0, &value);
    value.ttl_ms = gb_journal_ttl_left_ms(delta, now_ms);
    if (value.type < GB_VALUE_TYPE_COUNT &&
        (group.len == 0 || gb_slice_equal(group, value.group))) {
        gb_batch_line_append(lines, &value);
    }
}

gb_err gb_backup_list_shared(gb_slice file, gb_slice group, gb_backup_lines_visitor *visit,
                             void *user, gb_err_info *info)
{
    gb_journal_content content = {0};
    gb_err err = listing_load(file, &content, info);
    if (err == GB_OK && content.count > 0) {
        qsort(content.deltas, content.count, sizeof *content.deltas, listing_compare);
    }
    gb_buf lines;
    gb_buf_init(&lines, gb_allocator_default(), GB_BATCH_BUFFER_MAX);
    uint64_t now_ms = wall_ms();
    bool wants_more = true;
    for (size_t i = 0; err == GB_OK && wants_more && i < content.count; i++) {
        listing_append(&lines, &content.deltas[i], group, now_ms);
        if (lines.err != GB_OK) {
            err = gb_err_info_set(info, GB_ENOMEM, 0, "out of memory");
        } else if (lines.len >= GB_CHUNK_SIZE || i + 1 == content.count) {
            wants_more = visit(user, gb_buf_slice(&lines));
            gb_buf_truncate(&lines, 0);
        }
    }
    gb_buf_deinit(&lines);
    gb_journal_content_deinit(gb_allocator_default(), &content);
    return err;
}
