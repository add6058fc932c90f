# SPDX-License-Identifier: Apache-2.0
# Examples/shop, with a node in each pod. Copy this layout for your own applications.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: gofer
resources:
  - ../overlays/clients
  - storefront.yaml
  - cart.yaml
  - prices.yaml
  - console.yaml
components:
  - ../components/node
