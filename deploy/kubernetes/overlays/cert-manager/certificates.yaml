# SPDX-License-Identifier: Apache-2.0
# A private CA, and one certificate that all pods share. Every member certificate from this CA can join, so use it for nothing else.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: gofer-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: gofer-ca
spec:
  secretName: gofer-ca
  isCA: true
  commonName: gofer-ca
  duration: 87600h
  usages: [digital signature, cert sign, crl sign]
  # Pods see a renewed Secret at different times. With the same key, the old and the renewed CA accept the same certificates.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: gofer-self-signed, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: gofer-ca
spec:
  ca: {secretName: gofer-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: gofer
spec:
  secretName: gofer-tls
  commonName: gofer
  dnsNames: ["*.gofer.gofer.svc"]
  duration: 2160h
  # A node both accepts and opens connections, so it needs both purposes.
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {name: gofer-ca, kind: Issuer}
