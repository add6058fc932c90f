/* SPDX-License-Identifier: Apache-2.0 */
/* socket_folder.c: restores the folder of the client socket after it was removed. */
#include "node/socket_folder.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool folder_path(const gb_node *node, char out[PATH_MAX])
{
    const char *slash = strrchr(node->socket_path, '/');
    size_t size = slash == NULL ? 0 : (size_t)(slash - node->socket_path);
    if (size == 0 || size >= PATH_MAX) {
        return false;
    }
    memcpy(out, node->socket_path, size);
    out[size] = '\0';
    return true;
}

void gb_node_note_socket_folder(gb_node *node)
{
    char path[PATH_MAX];
    struct stat folder;
    if (folder_path(node, path) && stat(path, &folder) == 0 && folder.st_uid == geteuid()) {
        node->socket_folder_mode = folder.st_mode;
    }
}

bool gb_node_restore_socket_folder(const gb_node *node)
{
    char path[PATH_MAX];
    if (node->socket_folder_mode == 0 || !folder_path(node, path)) {
        return true;
    }
    if (mkdir(path, node->socket_folder_mode & 07777) == 0) {
        return true;
    }
    /* In a shared place such as /tmp, another user may have taken the name in the meantime. */
    struct stat folder;
    return errno == EEXIST && stat(path, &folder) == 0 && folder.st_uid == geteuid();
}
