/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL 3, as the system has it. These are the headers that Swift code uses. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
