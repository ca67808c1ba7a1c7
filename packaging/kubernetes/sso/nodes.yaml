apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cpctl
spec:
  template:
    spec:
      containers:
        - name: node
          env:
            - {name: CPCTL_PUBLIC, value: "0.0.0.0:7790"}
            # The provider's address changes, so any pod may name the caller whose rate limit applies.
            # Narrow this list to your pods' network, or admit only the provider with a NetworkPolicy.
            - {name: CPCTL_PUBLIC_PROXY, value: "10.0.0.0/8,100.64.0.0/10,172.16.0.0/12,192.168.0.0/16,fc00::/7"}
          ports:
            - {name: public, containerPort: 7790}
