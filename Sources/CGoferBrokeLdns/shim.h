/* SPDX-License-Identifier: Apache-2.0 */
/* ldns, as the system has it. It is loaded on demand, because a linked ldns costs every node 0.2 MB
 * of resident memory. */
#include <dlfcn.h>
/* Without this, the headers of ldns may define a bool of their own. */
#include <stdbool.h>

#include <ldns/ldns.h>

/* scripts/package, deploy/debian/gofer.control and the Dockerfile name this library too. Other
 * systems link it, because their loaders would not find it by name. */
#ifdef __linux__
#define GB_LDNS_FILE "libldns.so.3"
#else
#define GB_LDNS_FILE NULL
#endif

#define GB_LDNS_FUNCTIONS(X)                                                                       \
    X(buffer_free)                                                                                 \
    X(buffer_new)                                                                                  \
    X(pkt2buffer_wire)                                                                             \
    X(pkt_free)                                                                                    \
    X(pkt_new)                                                                                     \
    X(pkt_set_aa)                                                                                  \
    X(pkt_set_ancount)                                                                             \
    X(pkt_set_arcount)                                                                             \
    X(pkt_set_cd)                                                                                  \
    X(pkt_set_id)                                                                                  \
    X(pkt_set_nscount)                                                                             \
    X(pkt_set_opcode)                                                                              \
    X(pkt_set_qdcount)                                                                             \
    X(pkt_set_qr)                                                                                  \
    X(pkt_set_rcode)                                                                               \
    X(pkt_set_rd)                                                                                  \
    X(pkt_set_tc)                                                                                  \
    X(rdf_data)                                                                                    \
    X(rdf_deep_free)                                                                               \
    X(rdf_new_frm_data)                                                                            \
    X(rdf_size)                                                                                    \
    X(rr2buffer_wire)                                                                              \
    X(rr_free)                                                                                     \
    X(rr_get_class)                                                                                \
    X(rr_get_type)                                                                                 \
    X(rr_new)                                                                                      \
    X(rr_owner)                                                                                    \
    X(rr_push_rdf)                                                                                 \
    X(rr_set_class)                                                                                \
    X(rr_set_ttl)                                                                                  \
    X(rr_set_type)                                                                                 \
    X(wire2rr)

/* The member NAME is the function ldns_NAME. Inline functions are called directly. */
typedef struct gb_ldns {
#define GB_LDNS_MEMBER(name) __typeof__(ldns_##name) *(name);
    GB_LDNS_FUNCTIONS(GB_LDNS_MEMBER)
} gb_ldns;

/* Returns NULL, or the loader's message. The library is never unloaded. */
static inline const char *gb_ldns_load(gb_ldns *out)
{
    void *library = dlopen(GB_LDNS_FILE, RTLD_NOW);
    if (library == NULL) {
        return dlerror();
    }
#define GB_LDNS_FIND(name)                                                                         \
    out->name = (__typeof__(out->name))dlsym(library, "ldns_" #name);                              \
    if (out->name == NULL) {                                                                       \
        return "it has no function ldns_" #name;                                                   \
    }
    GB_LDNS_FUNCTIONS(GB_LDNS_FIND)
    return NULL;
}
