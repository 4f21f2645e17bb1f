apiVersion: v2
name: kvd
description: A replicated, strongly consistent key-value store
version: 0.1.3
appVersion: 0.1.3
