{{- /* Defaults are repeated here because `helm upgrade --reuse-values` ignores new entries in values.yaml. */}}
{{- if .Values.backupSchedule }}
{{- $metadata := include "leasehold.metadata" (list . "leasehold-backup") | fromYaml }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  {{- merge (dict "annotations" (dict "helm.sh/resource-policy" "keep")) $metadata | toYaml | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.storageClassName }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backupDisk | default "32Gi" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  {{- toYaml $metadata | nindent 2 }}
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
            {{- toYaml $metadata.labels | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- include "leasehold.podOptions" . | indent 10 }}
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
                secretName: {{ .Values.backupTlsSecret | default .Values.backupCertificate | default "leasehold-backup" }}
                {{- if .Values.backupTlsSecret }}
                items: [{key: tls.crt, path: client.crt}, {key: tls.key, path: client.key}, {key: ca.crt, path: ca.crt}]
                {{- end }}
                defaultMode: 0440
{{- end }}
