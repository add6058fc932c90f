/* SPDX-License-Identifier: Apache-2.0 */
/* goferbroke_backup.h: the core's part of a backup. Like goferbroke_bridge.h, it is only for the
 * Swift library. */
#ifndef GB_BACKUP_H
#define GB_BACKUP_H

#include <goferbroke/node.h>

/* `gofer restore` unpacks into this folder of a data directory, and removes it last. */
#define GB_RESTORE_FOLDER "unfinished-restore"

/* The core's files of a data directory, as of one moment. They come from memory, so neither a
 * compaction nor a full disk affects them. One thread at a time. It may outlive its node, but not
 * the node's allocator. */
struct gb_backup;

/* Waits for the loop. Changes that the loop has yet to apply are left out, so call gb_node_sync
 * first. Errors: GB_EINVAL (no data directory), GB_ECLOSED, GB_EBUSY, GB_EFULL, GB_ENOMEM. */
gb_err gb_bridge_backup_open(gb_node *node, struct gb_backup **out);
void gb_backup_close(struct gb_backup *backup);

/* Returns the static name of a file, and its size in bytes. Files count from 0; NULL after the
 * last. */
const char *gb_backup_file(const struct gb_backup *backup, size_t index, uint64_t *size);
/* Copies the file's next `size` bytes, which must exist. Errors: GB_ENOMEM; close it then. */
gb_err gb_backup_read(struct gb_backup *backup, size_t index, uint8_t *out, size_t size);

/* `lines` is lent for the call. Returns false to stop. */
typedef bool gb_backup_lines_visitor(void *user, gb_slice lines);
/* Lists the values in a backup's file `shared` that have not expired, by group and key, as lines
 * for `gofer shared set --batch`. An empty `group` means all. It checks the whole file first.
 * Errors: GB_ESTORE, GB_EIO, GB_ENOMEM. */
gb_err gb_backup_list_shared(gb_slice file, gb_slice group, gb_backup_lines_visitor *visit,
                             void *user, gb_err_info *info);

/* Visits each HOST:PORT that a node in `directory` would dial beside its seeds, without a newline.
 * Like the node, it ignores a damaged file. Blocks. Errors: GB_ESTORE, GB_EACCES, GB_EIO,
 * GB_ENOMEM. */
gb_err gb_backup_list_addresses(const char *directory, gb_backup_lines_visitor *visit, void *user,
                                gb_err_info *info);

/* Gives a directory that no node uses to other names, of 1 to GB_NAME_SIZE_MAX bytes. It then opens
 * only with those. Blocks. Errors: GB_EINVAL, GB_ESTORE, GB_EACCES, GB_EIO, GB_ENOMEM. */
gb_err gb_backup_rename(const char *directory, const char *cluster, const char *name,
                        const char *new_cluster, const char *new_name, gb_err_info *info);

/* Whether two files `cluster-id` are intact, and belong to the same unnamed cluster. */
bool gb_backup_ids_match(gb_slice file, gb_slice other_file);

/* Continues a CRC-32C, which begins as 0. */
uint32_t gb_backup_checksum(uint32_t crc, const void *bytes, size_t size);

#endif
