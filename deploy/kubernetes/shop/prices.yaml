# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: prices
  labels:
    app.kubernetes.io/name: prices
    goferbroke/node: "true"
spec:
  replicas: 2
  # An old pod stops only after the callers have had time to learn of the new one.
  minReadySeconds: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: prices
  template:
    metadata:
      labels:
        app.kubernetes.io/name: prices
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # This must cover the application's shutdown, and then the node's leave, which can take twice its LeaveTimeout.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10003
        runAsGroup: 10003
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: prices
          image: goferbroke.invalid/shop:example
          command: [/shop/prices]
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
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: gofer-socket, mountPath: /run/gofer, readOnly: true}
