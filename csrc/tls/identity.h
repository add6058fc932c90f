/* SPDX-License-Identifier: Apache-2.0 */
/* identity.h: matches the names in a certificate against an identity pattern.
 *
 * A pattern with a colon is for URI names, which compare exactly. Any other is for DNS names, which
 * compare without regard to case; "*." at the start of a certificate's name stands for one label.
 *
 * A placeholder's value cannot leave its place. In a URI it is percent-encoded. In a DNS name it
 * may have only letters, digits, '-' and '_'. It may have dots only where they separate nothing
 * else: in a URI's path, or if the placeholder is the whole host name. */
#ifndef GB_TRANSPORT_TLS_IDENTITY_H
#define GB_TRANSPORT_TLS_IDENTITY_H

#include <goferbroke/err.h>
#include <goferbroke/types.h>

#define GB_IDENTITY_SIZE_MAX 255
#define GB_IDENTITY_PLACEHOLDERS_MAX 4
/* A longer name in a certificate matches nothing. */
#define GB_IDENTITY_NAME_SIZE_MAX 2048
/* This pattern matches every spelling of a node's gofer URI. */
#define GB_IDENTITY_GOFER_PATTERN "gofer://{cluster}/{name}"

typedef enum gb_name_kind {
    GB_NAME_DNS,
    GB_NAME_URI,
} gb_name_kind;

/* What a certificate must be for. NULL stands for any value. */
typedef struct gb_claim {
    const gb_slice *cluster;
    const gb_slice *name;
} gb_claim;

/* Errors: GB_EINVAL. */
gb_err gb_identity_validate(const char *pattern, gb_err_info *info);

/* `pattern` must be valid. The time is at most proportional to the product of the two lengths. */
bool gb_identity_matches(const char *pattern, gb_claim claim, gb_name_kind kind, gb_slice name);

/* Whether `uri` has the scheme "gofer". */
bool gb_identity_is_gofer_uri(gb_slice uri);
/* Whether `uri` is gofer://CLUSTER/NAME for `claim`, after percent-decoding. A cluster name that
 * cannot be a URI's host is written gofer:CLUSTER/NAME, which means the same. */
bool gb_identity_gofer_uri_matches(gb_slice uri, gb_claim claim);

#endif
