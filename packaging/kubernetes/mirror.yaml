# cpctl-provider with a mirror as its sidecar. It needs Kubernetes 1.29 or later. The pod waits for the
# trust and ConfigMap from docs/reference/kubernetes.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cpctl-provider
---
apiVersion: v1
kind: Service
metadata:
  name: cpctl-provider
  annotations:
    alb.ingress.kubernetes.io/healthcheck-path: /readyz # AWS would check /
spec:
  selector: {app: cpctl-provider}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cpctl-provider
spec:
  maxUnavailable: 1 # unlike minAvailable, this lets you drain the node of a single replica
  selector: {matchLabels: {app: cpctl-provider}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cpctl-provider
spec:
  # replicas is omitted, so that it starts as 1 and applying this file again does not undo kubectl scale.
  # More replicas need Redis and a shared key; see docs/tokens/provider-production.md.
  selector: {matchLabels: {app: cpctl-provider}}
  template:
    metadata:
      labels: {app: cpctl-provider}
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data} # a new pod fetches its own copy
    spec:
      serviceAccountName: cpctl-provider
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would start with CPCTL_
      terminationGracePeriodSeconds: 90 # the shutdown delay, up to 40 seconds for running logins, and then the mirror's goodbye
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532 # both containers are in this group
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: cpctl-provider}}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: cpctl-provider}}
      initContainers:
        - name: mirror
          image: ghcr.io/cpctl/cpctl:latest
          restartPolicy: Always # makes this a sidecar, which starts before the provider and stops after it
          # An emptyDir is writable by all users, so the mirror creates private subdirectories.
          args:
            - mirror
            - --server=cpctl:7700
            - --trust=login
            - --token-file=/token/jwt
            - --data-dir=/data/mirror
            - --files-dir=/run/cpctl/files
            - --files-group=65532
            - --keys-dir=/run/cpctl/keys
            - --keys-group=65532
            - --withdraw-on-stop # after the provider has drained; --wait-all then does not wait for this pod
            - --http=0.0.0.0:7780
          env:
            - name: CPCTL_CA_FINGERPRINT
              valueFrom: {configMapKeyRef: {name: cpctl-mirror, key: ca-fingerprint}}
          ports:
            - {name: mirror-http, containerPort: 7780}
          resources: {requests: {cpu: 25m, memory: 64Mi}}
          securityContext:
            runAsUser: 65532
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # The provider starts when the files and keys are in place.
          startupProbe: {httpGet: {path: /readyz, port: mirror-http}, periodSeconds: 1, failureThreshold: 600}
          # The pod stays ready while the cluster is unreachable, but not after its trust is deleted.
          readinessProbe: {httpGet: {path: /readyz, port: mirror-http}, periodSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: mirror-http}, periodSeconds: 10, failureThreshold: 6}
          volumeMounts:
            - {name: token, mountPath: /token, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: published, mountPath: /run/cpctl}
      containers:
        - name: provider
          image: ghcr.io/cpctl/cpctl:latest
          command: [/cpctl-provider]
          args: ["--listen=:8080", "--http=:7782", --data-dir=/run/cpctl/files, --keys-dir=/run/cpctl/keys]
          env:
            - {name: CPCTL_PROVIDER_SHUTDOWN_DELAY, value: 20s} # until the load balancer has dropped the pod
          ports:
            - {name: http, containerPort: 8080}
            - {name: provider-http, containerPort: 7782}
          resources: {requests: {cpu: 100m, memory: 128Mi}}
          securityContext:
            runAsUser: 65533
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # GKE's Ingress copies this probe, but only if it is on the serving port.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: provider-http}, periodSeconds: 10, failureThreshold: 6}
          volumeMounts:
            - {name: published, mountPath: /run/cpctl, readOnly: true}
      volumes:
        - name: token # Kubernetes replaces this JWT before it expires
          projected:
            sources:
              - serviceAccountToken: {path: jwt, audience: cpctl-mirror, expirationSeconds: 3600}
        - name: data # on disk, so that the cluster recognizes this mirror after a reboot of the machine
          emptyDir: {}
        - name: published # in memory, because it has the private keys
          emptyDir: {medium: Memory}
