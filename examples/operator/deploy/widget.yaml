apiVersion: example.com/v1
kind: Widget
metadata: {name: a, namespace: widgets}
spec: {size: 1}
