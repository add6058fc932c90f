# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cart
  labels:
    app.kubernetes.io/name: cart
    goferbroke/node: "true"
spec:
  replicas: 2
  # An old pod stops only after the callers have had time to learn of the new one.
  minReadySeconds: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: cart
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cart
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # This must cover the application's shutdown, and then the node's leave, which can take twice its LeaveTimeout.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10002
        runAsGroup: 10002
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: cart
          image: goferbroke.invalid/shop:example
          command: [gunicorn, --chdir=/shop/cart, --config=/shop/cart/gunicorn.conf.py, --worker-tmp-dir=/dev/shm]
          env:
            - {name: GOFER_NODE, value: /run/gofer/gofer.sock}
            - name: SHOP_HOST
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: SHOP_PORT, value: "8080"}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            # gunicorn opens its port before a worker can answer, so a TCP probe would pass too early.
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          resources:
            requests: {cpu: 10m, memory: 96Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: gofer-socket, mountPath: /run/gofer, readOnly: true}
