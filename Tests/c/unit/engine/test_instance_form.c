/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses that an instance may have. */
#include "world.h"

#include "engine/catalog/instance_form.h"

static gb_instance instance_at(const char *address)
{
    return (gb_instance){.service = gb_slice_from_str("web"),
                         .id = gb_slice_from_str("web"),
                         .address = gb_slice_from_str(address),
                         .port = 80,
                         .weight = 1,
                         .warning_weight = 1};
}

GB_TEST(instance_form, a_mistyped_address_is_refused_but_listed_for_an_older_member)
{
    const char *addresses[] = {"10.9.3.010", "10.9.7",  "8000",      "0.0.0.00",
                               "10.9.3.256", "10.9..7", "10.9.3.7.", "10.9.3.7.80"};
    for (size_t i = 0; i < sizeof addresses / sizeof *addresses; i++) {
        gb_instance instance = instance_at(addresses[i]);
        expect_err(gb_instance_validate(&instance, NULL), GB_EINVAL);
        expect_true(gb_instance_is_acceptable(&instance));
    }
}

GB_TEST(instance_form, addresses_and_names_with_digits_are_accepted)
{
    const char *addresses[] = {"",
                               "10.0.3.255",
                               "::ffff:10.9.3.7",
                               "web.1",
                               "10.9.example",
                               "123456789012",
                               "10.9.001.005",
                               "127.1",
                               "0xA.9.3.7"};
    for (size_t i = 0; i < sizeof addresses / sizeof *addresses; i++) {
        gb_instance instance = instance_at(addresses[i]);
        expect_ok(gb_instance_validate(&instance, NULL));
    }
}
