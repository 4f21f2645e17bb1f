apiVersion: v2
name: kvd
description: A replicated, strongly consistent key-value store
version: 0.2.0
appVersion: 0.2.0
