apiVersion: v2
name: raftoral
description: Durable workflows for Temporal's SDKs, without a database
type: application
# Both are the version of the program.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.28.0-0"
