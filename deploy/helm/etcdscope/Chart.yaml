apiVersion: v2
name: etcdscope
description: Monitors etcd clusters and reports what is wrong, why, and what to do
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
keywords: [etcd, monitoring, diagnosis]
