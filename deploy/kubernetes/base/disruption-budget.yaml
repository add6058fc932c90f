# SPDX-License-Identifier: Apache-2.0
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gofer
  labels:
    app.kubernetes.io/name: gofer
spec:
  maxUnavailable: 1
  # Otherwise two unready pods would block every drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: gofer
