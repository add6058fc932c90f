/* SPDX-License-Identifier: Apache-2.0 */
/* batch_line.h: a shared value as a line of JSON that `gofer shared set --batch` reads. */
#ifndef GB_STORE_BATCH_LINE_H
#define GB_STORE_BATCH_LINE_H

#include <goferbroke/shared.h>

#include "platform/buf.h"

/* A line is at most six times as long as its value, and follows less than a chunk. */
#define GB_BATCH_BUFFER_MAX (8 * GB_SHARED_VALUE_SIZE_MAX)

/* `value` is not a tombstone. The line also has the writer and the time of the write, which a batch
 * ignores. It may block, because the C library can read its time zone file. */
void gb_batch_line_append(gb_buf *out, const gb_shared_value *value);

#endif
