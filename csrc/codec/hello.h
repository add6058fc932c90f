/* SPDX-License-Identifier: Apache-2.0 */
/* hello.h: the fields of HELLO that the frozen gb_hello struct has no room for. */
#ifndef GB_CODEC_HELLO_H
#define GB_CODEC_HELLO_H

#include "codec/cluster_ids.h"
#include "goferbroke/message.h"

/* A HELLO or WELCOME with this feature bit ends with the fields of gb_identity, except a client's.
 */
#define GB_FEATURE_CLUSTER_ID UINT64_C(0x8)
/* The node may omit I-HAVE on a link, except between an empty GRAFT and an empty PRUNE. */
#define GB_FEATURE_QUIET_LINKS UINT64_C(0x40)

#define GB_IDENTITY_FORMER_SIZE_MAX 512u

typedef struct gb_identity {
    bool is_present; /* set by decoding: the frame has these fields */
    bool is_to_seed; /* HELLO: the sender dialled a configured seed, not a remembered address */
    bool is_to_known_seed; /* that seed has led the sender to its cluster before */
    /* The sender, or a member that it has met, restored ids and has shared values. */
    bool is_guarded;
    /* The sender's ids come from a data directory, and it has seen no values of their cluster. */
    bool is_tentative;
    bool has_moved; /* the sender has replaced such ids with those of another cluster */
    bool is_new;    /* the sender's cluster is just forming, or has no shared values */
    gb_cluster_ids ids;
    gb_slice expected; /* HELLO: the name of the member that the sender looks for; may be empty */
    gb_slice former;   /* if guarded or tentative, and to a seed: be32 hashes of former members */
} gb_identity;

/* Appends the fields to the HELLO or WELCOME that starts at offset `start` of `out` and ends it.
 * Errors: GB_ENOMEM. */
gb_err gb_hello_append_identity(gb_out *out, size_t start, uint8_t frame_type,
                                const gb_identity *identity);

/* Decodes the fields; `expected` is lent from `payload`. `out` is zeroed if the frame has none.
 * Errors: GB_EMALFORMED, and those of gb_hello_decode. */
gb_err gb_hello_identity(gb_slice payload, gb_identity *out);

/* Appends a client's token to the HELLO that starts at offset `start` of `out` and ends it.
 * Errors: GB_ENOMEM. */
gb_err gb_hello_append_token(gb_out *out, size_t start, gb_slice token);

/* The token of a client's HELLO, lent from `payload`; empty if it is absent or malformed. */
gb_slice gb_hello_token(gb_slice payload);

#endif
