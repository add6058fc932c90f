# SPDX-License-Identifier: Apache-2.0
# The name of this Service is the seed of every node.
apiVersion: v1
kind: Service
metadata:
  name: gofer
  labels:
    app.kubernetes.io/name: gofer
spec:
  clusterIP: None
  # A pod is ready only after it has joined, so the first pods must find each other before that.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: gofer
  ports:
    - {name: gossip, port: 8081, targetPort: gossip}
    - {name: http, port: 9081, targetPort: http}
