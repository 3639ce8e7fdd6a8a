{{- /* Defaults are repeated here because `helm upgrade --reuse-values` ignores new entries in values.yaml. */}}
{{- if .Values.backupSchedule }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  labels:
    app.kubernetes.io/name: leasehold-backup
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: {{ .Values.backupDisk | default "32Gi" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels:
    app.kubernetes.io/name: leasehold-backup
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  schedule: {{ .Values.backupSchedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A hung job would block all later ones.
      activeDeadlineSeconds: 1800
      template:
        metadata:
          # These labels must not match the members' Services or disruption budget.
          labels:
            app.kubernetes.io/name: leasehold-backup
            app.kubernetes.io/instance: {{ .Release.Name }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- include "leasehold.podSecurity" . | nindent 10 }}
          containers:
            - name: backup
              image: {{ .Values.image }}
              command:
                - leasectl
                - snapshot
                - backup
                - /var/lib/leasehold-backups
                - --keep={{ .Values.backupKeep | default 24 }}
                - --endpoints=https://{{ .Release.Name }}:2379
                - --cacert=/etc/leasehold/backup/ca.crt
                - --cert=/etc/leasehold/backup/client.crt
                - --key=/etc/leasehold/backup/client.key
              env:
                - name: ETCDCTL_USER
                  valueFrom:
                    secretKeyRef:
                      name: {{ .Values.backupCertificate | default "leasehold-backup" }}
                      key: user
                      optional: true
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
              {{- include "leasehold.containerSecurity" . | nindent 14 }}
              volumeMounts:
                - name: backups
                  mountPath: /var/lib/leasehold-backups
                - name: certificate
                  mountPath: /etc/leasehold/backup
                  readOnly: true
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ .Release.Name }}-backups
            - name: certificate
              secret:
                secretName: {{ .Values.backupCertificate | default "leasehold-backup" }}
                defaultMode: 0440
{{- end }}
