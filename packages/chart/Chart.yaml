apiVersion: v2
name: ringlog
description: A cluster of Ringlog, a durable message log with Kafka's semantics
type: application
# packages/build sets both to the version of Ringlog.
version: 0.0.0
appVersion: latest
kubeVersion: ">=1.25.0-0"
