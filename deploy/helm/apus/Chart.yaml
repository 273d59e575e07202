apiVersion: v2
name: apus
description: A cluster of Apus, which is compatible with Redis, and forms and heals itself without an operator
type: application
# This is the version of the chart. The value `image` chooses the version of Apus.
version: 1.4.0
