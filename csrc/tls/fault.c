/* SPDX-License-Identifier: Apache-2.0 */
/* fault.c: words the refusal of a certificate. */
#ifndef GB_WITHOUT_TLS

#include "tls/fault.h"

#include <stdarg.h>
#include <stdio.h>

#include "tls/describe.h"

bool gb_fault_set(gb_fault *fault, int x509_error, const char *advice, const char *format, ...)
{
    fault->reason =
        x509_error == X509_V_ERR_HOSTNAME_MISMATCH ? GB_REFUSAL_IDENTITY : GB_REFUSAL_CERTIFICATE;
    fault->x509_error = x509_error;
    fault->advice = advice;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(fault->text, sizeof fault->text, format, arguments);
    va_end(arguments);
    return false;
}

bool gb_fault_set_dates(gb_fault *fault, int x509_error, const X509 *certificate, bool is_leaf)
{
    const char *whose = is_leaf ? "" : "depends on a CA that ";
    char time[GB_TIME_TEXT_SIZE];
    if (x509_error == X509_V_ERR_CERT_HAS_EXPIRED) {
        gb_x509_describe_time(X509_get0_notAfter(certificate), time);
        return gb_fault_set(fault, x509_error, is_leaf ? "renew it" : "renew the CA",
                            "%shas expired (valid until %s)", whose, time);
    }
    gb_x509_describe_time(X509_get0_notBefore(certificate), time);
    return gb_fault_set(fault, x509_error, "check this machine's clock",
                        "%sis not yet valid (valid from %s)", whose, time);
}

#endif
