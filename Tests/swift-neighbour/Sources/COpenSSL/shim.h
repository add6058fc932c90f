/* SPDX-License-Identifier: Apache-2.0 */
#include <openssl/sha.h>
#include <openssl/ssl.h>
