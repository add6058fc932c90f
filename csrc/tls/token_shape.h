/* SPDX-License-Identifier: Apache-2.0 */
/* token_shape.h: tells tokens from the other words that end up in a token file.
 * docs/operate/CLIENT-ACCESS.md has the rules. Each `word` has GB_TOKEN_SIZE_MIN or more printable
 * ASCII characters. */
#ifndef GB_TRANSPORT_TLS_TOKEN_SHAPE_H
#define GB_TRANSPORT_TLS_TOKEN_SHAPE_H

#include <goferbroke/types.h>

/* Why `word` is not a token even with a role, as the rest of a sentence that begins "line N"; or
 * NULL. */
const char *gb_token_find_mistake(gb_slice word);

/* Whether a person may have chosen `word` as a token: it is no ruler or section header, and has no
 * role attached. */
bool gb_token_may_be_chosen(gb_slice word);

/* Whether `word` looks like the output of a generator of secrets, and not like a label, a ruler, a
 * path or other text that people write. */
bool gb_token_looks_generated(gb_slice word);

/* The roles that a comment names in any usual spelling, as a sum of these flags. */
enum { GB_COMMENT_READ_ONLY = 1, GB_COMMENT_READ_WRITE = 2 };
unsigned gb_token_comment_roles(gb_slice comment);

#endif
