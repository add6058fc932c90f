# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Namespace
metadata:
  name: gofer
  labels:
    pod-security.kubernetes.io/enforce: restricted
    # "enforce" refuses only pods. "warn" reports a bad pod template when it is applied.
    pod-security.kubernetes.io/warn: restricted
