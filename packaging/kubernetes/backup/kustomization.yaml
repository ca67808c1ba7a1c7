# Uploads an archive every hour, so that it outlives the Kubernetes cluster. To use it, list it under components in
# ../kustomization.yaml. It needs a trust and the Secret cpctl-backup; see docs/reference/kubernetes.md#backups.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - cronjob.yaml
