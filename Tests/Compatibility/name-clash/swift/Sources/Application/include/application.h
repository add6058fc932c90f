/* SPDX-License-Identifier: Apache-2.0 */
/* Functions of an application that are named like internal functions of the library. */
#ifndef APPLICATION_H
#define APPLICATION_H

void link_open(void);
void peer_free(void);
/* The number of calls to the two functions above. */
int application_call_count(void);

#endif
