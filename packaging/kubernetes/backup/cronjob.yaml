apiVersion: v1
kind: ServiceAccount
metadata:
  name: cpctl-backup
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cpctl-backup # the alerts CpctlBackupJobOld and CpctlNoBackupJob look for this name
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3000 # so that a stuck job does not block the next one
      backoffLimit: 3
      template:
        metadata:
          labels: {app: cpctl-backup}
        spec:
          restartPolicy: Never # a JWT logs in only once, so a retry needs a new pod
          serviceAccountName: cpctl-backup
          automountServiceAccountToken: false
          enableServiceLinks: false # their variables would start with CPCTL_
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          # The image has no shell, so each step is a container. Each starts only if the previous one has succeeded.
          initContainers:
            - name: login
              image: ghcr.io/cpctl/cpctl:latest
              args:
                - login
                - cpctl:7700
                - --trust=backup
                - --token-file=/token/jwt
                - --ca-fingerprint=$(CA_FINGERPRINT)
                - --name=backup
                - --config=/login/cpctl/config.yaml
              env:
                - name: CA_FINGERPRINT
                  valueFrom: {configMapKeyRef: {name: cpctl-mirror, key: ca-fingerprint}}
              resources: {requests: {cpu: 25m, memory: 32Mi}}
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: token, mountPath: /token, readOnly: true}
                - {name: login, mountPath: /login}
            - name: save
              image: ghcr.io/cpctl/cpctl:latest
              # The file is named after the pod, so that no upload replaces another.
              args: [snapshot, save, "/archive/$(POD).tgz", --context=backup, --config=/login/cpctl/config.yaml, --timeout=10m]
              env:
                - name: POD
                  valueFrom: {fieldRef: {fieldPath: metadata.name}}
              resources: {requests: {cpu: 100m, memory: 256Mi}} # it verifies the archive, so it needs memory for the state
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: login, mountPath: /login}
                - {name: archive, mountPath: /archive}
          containers:
            - name: upload
              image: docker.io/rclone/rclone:1.75.0
              args: [copy, --config=/rclone/rclone.conf, --verbose, "/archive/$(POD).tgz", "backups:cpctl"]
              env:
                - name: POD
                  valueFrom: {fieldRef: {fieldPath: metadata.name}}
              resources: {requests: {cpu: 100m, memory: 128Mi}}
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: archive, mountPath: /archive, readOnly: true}
                - {name: rclone, mountPath: /rclone, readOnly: true}
          volumes:
            - name: token
              projected:
                sources:
                  - serviceAccountToken: {path: jwt, audience: cpctl-backup, expirationSeconds: 3600}
            - name: login # in memory, because it has the certificate's private key
              emptyDir: {medium: Memory}
            - name: archive
              emptyDir: {}
            - name: rclone # rclone.conf, which defines the remote "backups"
              secret: {secretName: cpctl-backup, defaultMode: 0440}
