# SPDX-License-Identifier: Apache-2.0
# Unlike the Service gofer, this one has a stable address and leads only to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: gofer-clients
  labels:
    app.kubernetes.io/name: gofer
spec:
  selector:
    app.kubernetes.io/name: gofer
  ports:
    - {name: clients, port: 7081, targetPort: clients}
    # Only TCP, because a forwarder reuses its UDP socket, which can stay mapped to a pod that has gone.
    - {name: dns, port: 53, targetPort: dns}
