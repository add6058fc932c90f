# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storefront
  labels:
    app.kubernetes.io/name: storefront
    goferbroke/node: "true"
spec:
  replicas: 2
  # An old pod stops only after the callers have had time to learn of the new one.
  minReadySeconds: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: storefront
  template:
    metadata:
      labels:
        app.kubernetes.io/name: storefront
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # This must cover the application's shutdown, and then the node's leave, which can take twice its LeaveTimeout.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: storefront
          image: goferbroke.invalid/shop:example
          command: [/shop/storefront]
          env:
            - {name: GOFER_NODE, value: /run/gofer/gofer.sock}
            - name: SHOP_HOST
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: SHOP_PORT, value: "8080"}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # The Service still sends new connections to a pod for a moment after its deletion.
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: gofer-socket, mountPath: /run/gofer, readOnly: true}
---
# For callers outside the shop. The shop's services find each other through their nodes.
apiVersion: v1
kind: Service
metadata:
  name: storefront
spec:
  selector:
    app.kubernetes.io/name: storefront
  ports:
    - {name: http, port: 80, targetPort: http}
