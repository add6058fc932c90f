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
          volumeMounts:
            # Do not use subPath, because Kubernetes never updates such a file.
            - {name: key, mountPath: /etc/gofer/key, readOnly: true}
      volumes:
        - name: key
          secret: {secretName: gofer-key, defaultMode: 288} # 0440
