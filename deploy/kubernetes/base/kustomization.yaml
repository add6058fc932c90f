# SPDX-License-Identifier: Apache-2.0
# Three nodes without encryption. See docs/reference/KUBERNETES-MANIFESTS.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: gofer
resources:
  - namespace.yaml
  - service.yaml
  - statefulset.yaml
  - disruption-budget.yaml
