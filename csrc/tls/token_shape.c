/* SPDX-License-Identifier: Apache-2.0 */
/* token_shape.c: tells tokens from the other words that end up in a token file. */
#include "tls/token_shape.h"

#include "tls/text.h"

/* With letters and digits, the characters of a bearer token (RFC 6750) before its padding. */
#define PUNCTUATION "+/-_.~"
#define UNPADDED_KEY_SIZE 43
#define HEX_RUN_MIN 16
/* In 16 characters, random base64 scores about 10, and labels of words and numbers about 1. */
#define WINDOW 16
#define WINDOW_SCORE_MIN 6

static bool has_only(gb_slice text, const char *punctuation)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!gb_text_is_alphanumeric_or(text.base[i], punctuation)) {
            return false;
        }
    }
    return true;
}

static bool is_among(uint8_t c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static bool is_disabled(gb_slice word)
{
    /* One in 4,096 random tokens in base64 begins with "//". Its padding shows that nothing was
     * added. */
    if (gb_text_has_prefix(word, "//")) {
        return word.len % 4 != 0 || !gb_text_has_suffix(word, "=") || !has_only(word, "+/=") ||
               gb_text_has_prefix(word, "////");
    }
    if (gb_text_has_prefix(word, "--")) {
        return word.len != UNPADDED_KEY_SIZE || !has_only(word, "-_") ||
               gb_text_has_prefix(word, "----");
    }
    /* A generated password can begin with a semicolon, but then it has other symbols too. */
    return word.base[0] == ';' && has_only(word, PUNCTUATION "=;");
}

static bool is_placeholder(gb_slice word)
{
    static const char *const brackets[][2] = {
        {"${", "}"}, {"$(", ")"}, {"{{", "}}"}, {"<", ">"}, {"%", "%"},
    };
    for (size_t i = 0; i < sizeof brackets / sizeof brackets[0]; i++) {
        if (gb_text_has_prefix(word, brackets[i][0]) && gb_text_has_suffix(word, brackets[i][1])) {
            return true;
        }
    }
    return word.base[0] == '$' && has_only(gb_text_skip(word, 1), "_");
}

/* `word` is longer than `end`. */
static bool ends_in(gb_slice word, const char *end)
{
    return gb_text_equal_folded(gb_text_skip(word, word.len - strlen(end)), end);
}

const char *gb_token_find_mistake(gb_slice word)
{
    if (is_disabled(word)) {
        return "begins with //, -- or ; but only # begins a comment; remove the line, or begin it "
               "with #";
    }
    if (gb_text_is_quoted(word)) {
        return "has quotes around the token; remove them";
    }
    if (is_placeholder(word)) {
        return "has a placeholder or a variable that was not expanded; write the token itself";
    }
    bool has_separator = is_among(word.base[word.len - 1], ",:;") &&
                         has_only(gb_slice_make(word.base, word.len - 1), PUNCTUATION "=\"'");
    if (has_separator || ends_in(word, "read-only") || ends_in(word, "read-write")) {
        return "needs a token, then only a space, then its role; begin a comment with #";
    }
    return NULL;
}

static bool has_hex_run(gb_slice word)
{
    size_t run = 0;
    bool is_varied = false;
    for (size_t i = 0; i < word.len; i++) {
        run = gb_text_hex_digit(word.base[i]) >= 0 ? run + 1 : 0;
        is_varied = run > 1 && (is_varied || word.base[i] != word.base[i - 1]);
        if (run >= HEX_RUN_MIN && is_varied) {
            return true;
        }
    }
    return false;
}

static bool ends_in_uuid(gb_slice word)
{
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    if (word.len < strlen(form)) {
        return false;
    }
    gb_slice end = gb_text_skip(word, word.len - strlen(form));
    for (size_t i = 0; i < end.len; i++) {
        if (form[i] == '-' ? end.base[i] != '-' : gb_text_hex_digit(end.base[i]) < 0) {
            return false;
        }
    }
    return !gb_text_has_suffix(end, "000000000000");
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

static bool is_consonant(uint8_t c)
{
    return is_among(gb_text_fold(c), "bcdfghjklmnpqrstvwxz");
}

/* 1 for a character that is rare at its place in words and numbers, and -1 for a separator. */
static int score_at(gb_slice word, size_t i)
{
    uint8_t c = word.base[i];
    uint8_t before = i > 0 ? word.base[i - 1] : '-';
    if (c == before) {
        return 0;
    }
    if (!gb_text_is_alphanumeric_or(c, "")) {
        /* Plus and slash are digits of base64, but a slash also separates the words of a path. */
        return c == '+' ? gb_text_is_alphanumeric_or(before, "") : -(c != '/');
    }
    if (is_among(gb_text_fold(c), "jqxz")) {
        return 1;
    }
    if (!gb_text_is_alphanumeric_or(before, "")) {
        return 0;
    }
    bool is_upper_after_lower = before >= 'a' && c >= 'A' && c <= 'Z';
    bool is_lower_after_uppers = i > 1 && c >= 'a' && gb_text_fold(before) != before &&
                                 gb_text_fold(word.base[i - 2]) != word.base[i - 2];
    bool is_third_consonant =
        i > 1 && is_consonant(c) && is_consonant(before) && is_consonant(word.base[i - 2]);
    return is_digit(c) != is_digit(before) || is_upper_after_lower || is_lower_after_uppers ||
           is_third_consonant;
}

static bool has_random_stretch(gb_slice word)
{
    int score = 0;
    for (size_t i = 0; i < word.len; i++) {
        score += score_at(word, i) - (i >= WINDOW ? score_at(word, i - WINDOW) : 0);
        if (i + 1 >= WINDOW && score >= WINDOW_SCORE_MIN) {
            return true;
        }
    }
    return false;
}

/* Whether `word` ends as only an encoder ends base64: with padding after unused bits of zero. */
static bool is_padded_base64(gb_slice word)
{
    size_t padding = gb_text_has_suffix(word, "==") ? 2 : 1;
    gb_slice digits = gb_slice_make(word.base, word.len - padding);
    bool has_lower = false;
    bool has_upper = false;
    for (size_t i = 0; i < digits.len; i++) {
        has_lower = has_lower || digits.base[i] >= 'a';
        has_upper = has_upper || gb_text_fold(digits.base[i]) != digits.base[i];
    }
    return word.len % 4 == 0 && gb_text_has_suffix(word, "=") && has_only(digits, "+/") &&
           has_lower && has_upper &&
           is_among(digits.base[digits.len - 1], padding == 2 ? "AQgw" : "AEIMQUYcgkosw048");
}

bool gb_token_may_be_chosen(gb_slice word)
{
    static const char *const roles[] = {
        "readonly", "readwrite", "read_only", "read_write", "read.only", "read.write",
    };
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if (ends_in(word, roles[i])) {
            return false;
        }
    }
    bool has_alphanumeric = false;
    for (size_t i = 0; i < word.len; i++) {
        has_alphanumeric = has_alphanumeric || gb_text_is_alphanumeric_or(word.base[i], "");
    }
    return has_alphanumeric && !(word.base[0] == '[' && gb_text_has_suffix(word, "]"));
}

bool gb_token_looks_generated(gb_slice word)
{
    if (!gb_token_may_be_chosen(word)) {
        return false;
    }
    if (is_padded_base64(word)) {
        return true;
    }
    while (gb_text_has_suffix(word, "=")) {
        word.len--;
    }
    /* No alphabet of tokens has both a slash and a dot, but paths and URLs do. */
    bool is_path = gb_text_contains(word, "/") && gb_text_contains(word, ".");
    return has_only(word, PUNCTUATION) && !is_path &&
           (has_hex_run(word) || ends_in_uuid(word) || has_random_stretch(word));
}

static bool is_letter_at(gb_slice text, size_t i)
{
    return i < text.len && gb_text_is_alphanumeric_or(text.base[i], "") && !is_digit(text.base[i]);
}

/* Whether a word begins or ends before byte `i`, also as in "grafanaReadOnly". */
static bool is_word_boundary(gb_slice text, size_t i)
{
    return i == 0 || !is_letter_at(text, i - 1) || !is_letter_at(text, i) ||
           (text.base[i - 1] >= 'a' && text.base[i] < 'a');
}

static bool follows_not(gb_slice text, size_t i)
{
    size_t len = strlen("not ");
    return i >= len && is_word_boundary(text, i - len) &&
           gb_text_equal_folded(gb_slice_make(text.base + i - len, len), "not ");
}

static bool is_one_word(gb_slice comment)
{
    comment = gb_text_trim(comment);
    while (gb_text_has_prefix(comment, "#")) {
        comment = gb_text_skip(comment, 1);
    }
    (void)gb_text_take_word(&comment);
    return gb_text_take_word(&comment).len == 0;
}

/* A space in `phrase` matches any number of bytes that are not letters. */
static bool has_phrase(gb_slice text, const char *phrase)
{
    for (size_t start = 0; start < text.len; start++) {
        size_t i = start;
        const char *next = phrase;
        for (; *next != '\0'; next++) {
            while (*next == ' ' && i < text.len && !is_letter_at(text, i)) {
                i++;
            }
            if (*next != ' ' && (i == text.len || gb_text_fold(text.base[i++]) != (uint8_t)*next)) {
                break;
            }
        }
        if (*next == '\0' && is_word_boundary(text, start) && is_word_boundary(text, i) &&
            !follows_not(text, start)) {
            return true;
        }
    }
    return false;
}

unsigned gb_token_comment_roles(gb_slice comment)
{
    static const char *const read_only[] = {
        "read only", "reads only", "reading only", "read access only", "only read",    "only reads",
        "view only", "no write",   "no writes",    "not write",        "cannot write", "r/o",
    };
    bool can_write = has_phrase(comment, "read write") || has_phrase(comment, "r w");
    unsigned roles = can_write ? GB_COMMENT_READ_WRITE : 0;
    for (size_t i = 0; i < sizeof read_only / sizeof read_only[0]; i++) {
        roles |= has_phrase(comment, read_only[i]) ? GB_COMMENT_READ_ONLY : 0;
    }
    /* Among other words, these two letters can mean anything. */
    if (is_one_word(comment) && has_phrase(comment, "ro")) {
        roles |= GB_COMMENT_READ_ONLY;
    }
    return roles;
}
