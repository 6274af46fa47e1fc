apiVersion: v2
name: quorate
description: A strongly consistent store that speaks the Redis protocol
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
home: https://github.com/quorate/quorate
sources: [https://github.com/quorate/quorate]
keywords: [redis, raft, database]
