apiVersion: v2
name: vltava
description: A cluster of Vltava, a Kafka-style replicated log broker, with TLS, authentication and ACLs.
type: application
# `npm run release` sets both versions to that of the package.
version: 0.7.0
appVersion: 0.7.0
# NodePort Services need the pod label apps.kubernetes.io/pod-index, which 1.28 introduced.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, broker, streaming]
