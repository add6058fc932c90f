/* SPDX-License-Identifier: Apache-2.0 */
/* system_policy.c: finds the system's openssl.cnf and applies its TLS settings. */
#ifndef GB_WITHOUT_TLS

#include "tls/system_policy.h"

#include <openssl/conf.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "platform/err_info.h"

static const char *find_foreign_file(void)
{
    static const char *const paths[] = {"/etc/pki/tls/openssl.cnf", "/etc/ssl/openssl.cnf"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        if (access(paths[i], R_OK) == 0) {
            return paths[i];
        }
    }
    return NULL;
}

/* Allows only those algorithms of `list` that this OpenSSL knows. Newer releases mark preferences
 * with "*" and "/", optional names with "?", and exclusions with "-". */
static bool allow_known_algorithms(SSL_CONF_CTX *target, const char *setting, const char *list)
{
    static const char separators[] = ":/*? \t";
    char known[2048] = "";
    for (list += strspn(list, separators); *list != '\0'; list += strspn(list, separators)) {
        size_t used = strlen(known);
        size_t len = strcspn(list, separators);
        if (*list == '-' || used + len + 2 > sizeof known) {
            return false;
        }
        (void)snprintf(known + used, sizeof known - used, ":%.*s", (int)len, list);
        if (SSL_CONF_cmd(target, setting, known + 1) <= 0) {
            known[used] = '\0';
        }
        list += len;
    }
    return known[0] != '\0' && SSL_CONF_cmd(target, setting, known + 1) > 0;
}

/* Applies all settings that it can. Returns the first one that it cannot, or NULL. */
static const char *apply_policy_file(SSL_CONF_CTX *target, const CONF *file)
{
    static const char *const route[] = {"openssl_conf", "ssl_conf", "system_default"};
    const char *section = NULL;
    for (size_t i = 0; i < sizeof route / sizeof *route; i++) {
        section = NCONF_get_string(file, section, route[i]);
        if (section == NULL) {
            return NULL;
        }
    }
    const char *refused = NULL;
    STACK_OF(CONF_VALUE) *settings = NCONF_get_section(file, section);
    for (int i = 0; i < sk_CONF_VALUE_num(settings); i++) {
        const CONF_VALUE *setting = sk_CONF_VALUE_value(settings, i);
        const char *dot = strchr(setting->name, '.'); /* as in TLS.MinProtocol */
        const char *name = dot != NULL ? dot + 1 : setting->name;
        bool is_list =
            strcasecmp(name, "Groups") == 0 || strcasecmp(name, "SignatureAlgorithms") == 0;
        bool is_applied = SSL_CONF_cmd(target, name, setting->value) > 0 ||
                          (is_list && allow_known_algorithms(target, name, setting->value));
        if (!is_applied && refused == NULL) {
            refused = setting->name;
        }
    }
    if (SSL_CONF_CTX_finish(target) != 1 && refused == NULL) {
        refused = section;
    }
    return refused;
}

static gb_err load_policy_file(SSL_CTX *context, const char *path, gb_err_info *info)
{
    CONF *file = NCONF_new(NULL);
    SSL_CONF_CTX *target = SSL_CONF_CTX_new();
    const char *refused = "the text";
    if (file != NULL && target != NULL && NCONF_load(file, path, NULL) > 0) {
        (void)SSL_CONF_CTX_set_flags(target, SSL_CONF_FLAG_FILE | SSL_CONF_FLAG_CLIENT |
                                                 SSL_CONF_FLAG_SERVER);
        SSL_CONF_CTX_set_ssl_ctx(target, context);
        refused = apply_policy_file(target, file);
    }
    gb_err err = GB_OK;
    if (refused != NULL) {
        err = gb_err_info_set(info, GB_ETLS, 0,
                              "cannot apply %s of the system's OpenSSL policy in %s; build with "
                              "the system's OpenSSL, or set OPENSSL_CONF to another file",
                              refused, path);
    }
    SSL_CONF_CTX_free(target);
    NCONF_free(file);
    ERR_clear_error();
    return err;
}

gb_err gb_system_policy_load(SSL_CTX *context, gb_err_info *info)
{
    char *own = CONF_get1_default_config_file();
    bool has_own = getenv("OPENSSL_CONF") != NULL || (own != NULL && access(own, F_OK) == 0);
#ifdef GB_STATIC_PROGRAM
    /* OpenSSL has not read its own file (gate.c). It would skip what it cannot apply, too. */
    if (has_own && own != NULL) {
        (void)load_policy_file(context, own, NULL);
    }
#endif
    OPENSSL_free(own);
    const char *foreign = has_own ? NULL : find_foreign_file();
    return foreign != NULL ? load_policy_file(context, foreign, info) : GB_OK;
}

#endif
