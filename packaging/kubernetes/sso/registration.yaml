# The provider forwards client registrations here. Unlike the Service cpctl, this one has only the nodes that are ready.
# It carries client secrets unencrypted, so do not expose it outside the pods' network.
apiVersion: v1
kind: Service
metadata:
  name: cpctl-registration
spec:
  selector: {app: cpctl}
  ports:
    - {name: public, port: 7790, targetPort: public}
