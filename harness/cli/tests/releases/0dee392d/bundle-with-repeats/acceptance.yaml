apiVersion: recoup/v1
kind: Acceptance
metadata: {name: sample}
spec:
  product: {vendor: Example Ltd, name: Example Kubernetes, version: v1.0, type: distribution, website: "https://example.com", documentation: "https://example.com/docs"}
  target: kind clusters with five nodes
  questions:
    - {question: "Does it recover?", experiments: [scheduler/lease-expiry/kill]}
