apiVersion: apps/v1
kind: Deployment
metadata:
  name: cpctl-provider
spec:
  template:
    spec:
      containers:
        - name: provider
          env:
            - {name: CPCTL_PROVIDER_UPSTREAMS, value: /sso/upstreams.yaml}
            - {name: CPCTL_PROVIDER_REGISTER_NODE, value: "cpctl-registration:7790"}
          volumeMounts:
            - {name: sso, mountPath: /sso, readOnly: true}
      volumes:
        - name: sso # upstreams.yaml and the files that it names; the provider reloads them when the Secret changes
          secret: {secretName: cpctl-sso, defaultMode: 0440}
