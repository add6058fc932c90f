// SPDX-License-Identifier: Apache-2.0

internal import NIOHTTP1
