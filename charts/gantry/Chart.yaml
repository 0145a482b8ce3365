apiVersion: v2
name: gantry
description: A replicated RocketMQ cluster on Gantry, with the settings that lose no acknowledged message.
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.25.0-0"
