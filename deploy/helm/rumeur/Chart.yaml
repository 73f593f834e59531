apiVersion: v2
name: rumeur
description: A peer-to-peer key-value database for Node.js
type: application
version: 0.2.0
appVersion: 0.2.0
# The preStop sleep action is enabled by default from 1.30 on.
kubeVersion: '>=1.30.0-0'
