# Lets people log in through an SSO, and MCP clients register. To use it, list it under components in ../kustomization.yaml.
# The provider's pod then waits for the Secret cpctl-sso; see docs/reference/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - registration.yaml
patches:
  - path: nodes.yaml
  - path: provider.yaml
