/* SPDX-License-Identifier: Apache-2.0 */
/* client.h: the C driver as a client of `gofer node`. */
#ifndef DRIVER_CLIENT_H
#define DRIVER_CLIENT_H

/* Takes the KEY=VALUE settings, and returns at the end of the input. */
void run_client(int count, char **settings);

#endif
