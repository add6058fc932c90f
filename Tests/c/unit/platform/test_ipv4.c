/* SPDX-License-Identifier: Apache-2.0 */
/* The rule for IPv4 addresses. */
#include "support/gb_test.h"

#include "platform/alloc.h"
#include "platform/ipv4.h"

#include <stdio.h>

GB_TEST(ipv4, hosts_are_read_as_the_vectors_say)
{
    size_t len;
    char *text = (char *)gb_test_vector(t, "ipv4.txt", &len);
    for (char *line = strtok(text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        if (line[0] == '#') {
            continue;
        }
        gb_slice host = gb_slice_make(line, strcspn(line, " "));
        char standard[GB_IPV4_TEXT_SIZE] = "";
        const char *results[] = {[GB_IPV4_NONE] = "other",
                                 [GB_IPV4_CLEAR] = standard,
                                 [GB_IPV4_AMBIGUOUS] = "ambiguous",
                                 [GB_IPV4_IRREGULAR] = "irregular"};
        gb_ipv4_form form = gb_ipv4_read(host, standard);
        char found[64];
        (void)snprintf(found, sizeof found, "%.*s %s", (int)host.len, line, results[form]);
        expect_str(found, line);
        expect_err(gb_ipv4_check(host, NULL), form == GB_IPV4_AMBIGUOUS ? GB_EINVAL : GB_OK);
    }
    gb_free(t->allocator, text);
}
