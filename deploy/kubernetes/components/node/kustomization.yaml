# SPDX-License-Identifier: Apache-2.0
# Adds a node with the shared key to each Deployment that has the label goferbroke/node=true.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: sidecar.yaml
    target: {kind: Deployment, labelSelector: goferbroke/node=true}
