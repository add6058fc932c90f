# SPDX-License-Identifier: Apache-2.0
# The base, and an application whose pods each have their own node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: gofer
resources:
  - ../base
  - deployment.yaml
