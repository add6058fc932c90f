/* SPDX-License-Identifier: Apache-2.0 */
/* socket_folder.h: the folder of the client socket. */
#ifndef GB_NODE_SOCKET_FOLDER_H
#define GB_NODE_SOCKET_FOLDER_H

#include "node/node.h"

/* Remembers the folder of the client socket, while the node is being opened. */
void gb_node_note_socket_folder(gb_node *node);
/* Creates that folder again if it is missing and was this user's. Its parents are not created.
 * Returns false if the socket must not be put there. */
bool gb_node_restore_socket_folder(const gb_node *node);

#endif
