# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gofer
spec:
  template:
    spec:
      containers:
        - name: gofer
          env:
            - {name: GOFERBROKE_TLS_CLUSTER_KEY_FILE, value: /etc/gofer/key/cluster.key}
            # This ConfigMap exists only while a running cluster turns encryption on.
            - name: GOFERBROKE_TLS_MODE
              valueFrom: {configMapKeyRef: {name: gofer-tls-mode, key: mode, optional: true}}
          volumeMounts:
            # Do not use subPath, because Kubernetes never updates such a file.
            - {name: key, mountPath: /etc/gofer/key, readOnly: true}
      volumes:
        - name: key
          secret: {secretName: gofer-key, defaultMode: 288} # 0440
