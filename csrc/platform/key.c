/* SPDX-License-Identifier: Apache-2.0 */
/* key.c: reads the value of a configuration key into a field of a struct. */
#include "platform/key.h"

#include "platform/forms.h"

static void store_integer(void *field, size_t size, uint64_t value)
{
    switch (size) {
    case sizeof(uint8_t):
        *(uint8_t *)field = (uint8_t)value;
        break;
    case sizeof(uint16_t):
        *(uint16_t *)field = (uint16_t)value;
        break;
    case sizeof(uint32_t):
        *(uint32_t *)field = (uint32_t)value;
        break;
    default:
        *(uint64_t *)field = value;
        break;
    }
}

static bool read_number(gb_key_form form, gb_slice text, double *out)
{
    if (form == GB_FORM_FLOAT || form == GB_FORM_MILLIONTHS) {
        return gb_form_float(text, out);
    }
    uint64_t value = 0;
    bool is_read = form == GB_FORM_SIZE ? gb_form_size(text, &value)
                   : form == GB_FORM_DURATION || form == GB_FORM_MILLISECONDS
                       ? gb_form_duration(text, form == GB_FORM_MILLISECONDS, &value)
                       : gb_form_integer(text, &value);
    *out = (double)value;
    return is_read;
}

bool gb_key_read(const gb_config_key *key, gb_slice text, double *out)
{
    if (key->form == GB_FORM_BOOLEAN || key->form == GB_FORM_NEGATED) {
        bool is_true = false;
        bool is_read = gb_form_boolean(text, &is_true);
        *out = is_true ? 1 : 0;
        return is_read;
    }
    if (key->form == GB_FORM_CHOICE) {
        *out = gb_form_word(text, key->min);
        return *out >= 0;
    }
    double min;
    double max;
    return read_number(key->form, text, out) &&
           read_number(key->form, gb_slice_from_str(key->min), &min) &&
           read_number(key->form, gb_slice_from_str(key->max), &max) && *out >= min && *out <= max;
}

void gb_key_store(const gb_config_key *key, void *field, double value)
{
    if (key->form == GB_FORM_BOOLEAN || key->form == GB_FORM_NEGATED) {
        *(bool *)field = (value != 0) == (key->form == GB_FORM_BOOLEAN);
    } else if (key->form == GB_FORM_FLOAT) {
        *(double *)field = value;
    } else if (key->form == GB_FORM_MILLIONTHS) {
        store_integer(field, key->size, ((uint64_t)(value * 2e6) + 1) / 2);
    } else {
        store_integer(field, key->size, (uint64_t)value);
    }
}
