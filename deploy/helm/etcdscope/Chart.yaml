apiVersion: v2
name: etcdscope
description: Watches etcd clusters; tells what goes wrong, why, and what to do, before it is too late
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.27.0-0"
keywords: [etcd, monitoring, diagnosis]
