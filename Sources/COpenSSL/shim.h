/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL 3, as the system has it. These are the headers that `gofer cert` uses from Swift. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
