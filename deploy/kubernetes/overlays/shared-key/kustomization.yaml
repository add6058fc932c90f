# SPDX-License-Identifier: Apache-2.0
# Nodes use TLS with the shared key in the Secret gofer-key. docs/operate/KUBERNETES.md shows how to create it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: gofer
resources:
  - ../../base
patches:
  - path: statefulset.yaml
