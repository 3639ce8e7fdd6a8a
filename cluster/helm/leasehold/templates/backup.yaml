{{- /* Defaults are repeated here because `helm upgrade --reuse-values` ignores new entries in values.yaml. */}}
{{- if include "leasehold.isOn" .Values.backupSchedule }}
{{- $metadata := include "leasehold.metadata" (list . "leasehold-backup") | fromYaml }}
{{- /* 0 keeps all backups. */}}
{{- $keep := include "leasehold.orDefault" (list .Values.backupKeep 24) | int | default 1000000000 }}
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
      storage: {{ include "leasehold.orDefault" (list .Values.backupDisk "32Gi") | quote }}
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
              image: {{ quote .Values.image }}
              command:
                - leasectl
                - snapshot
                - backup
                - /var/lib/leasehold-backups
                - --keep={{ $keep }}
                - --endpoints=https://{{ .Release.Name }}:2379
                {{- if include "leasehold.clusterFile" . }}
                - --cluster-file=/etc/leasehold/keys/member.json
                {{- else }}
                - --cacert=/etc/leasehold/backup/ca.crt
                - --cert=/etc/leasehold/backup/client.crt
                - --key=/etc/leasehold/backup/client.key
                {{- end }}
              env:
                - name: ETCDCTL_USER
                  valueFrom:
                    secretKeyRef:
                      name: {{ .Values.backupCertificate | default "leasehold-backup" | quote }}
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
                {{- if include "leasehold.clusterFile" . }}
                {{- include "leasehold.clusterFileMount" . | nindent 16 }}
                {{- else }}
                - name: certificate
                  mountPath: /etc/leasehold/backup
                  readOnly: true
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ .Release.Name }}-backups
            {{- if include "leasehold.clusterFile" . }}
            - name: cluster-file
              secret:
                secretName: {{ include "leasehold.clusterFile" . | quote }}
                items: [{key: member.json, path: member.json}]
                defaultMode: 0440
            {{- else }}
            - name: certificate
              secret:
                secretName: {{ .Values.backupTlsSecret | default .Values.backupCertificate | default "leasehold-backup" | quote }}
                {{- if .Values.backupTlsSecret }}
                items: [{key: tls.crt, path: client.crt}, {key: tls.key, path: client.key}, {key: ca.crt, path: ca.crt}]
                {{- end }}
                defaultMode: 0440
            {{- end }}
{{- if ne (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "%s-backups" .Release.Name) | dig "status" "phase" "") "Bound" }}
{{- $spec := include "leasehold.volumePod" . }}
---
# `helm upgrade --wait` waits until the claim is bound, which most storage classes delay until a pod uses it.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so other values need another name.
  name: {{ .Release.Name }}-volume-{{ list $spec $metadata.labels | toJson | sha256sum | trunc 8 }}
  {{- toYaml $metadata | nindent 2 }}
spec:
  template:
    metadata:
      labels:
        {{- toYaml $metadata.labels | nindent 8 }}
    spec:
      {{- $spec | nindent 6 }}
{{- end }}
{{- end }}

{{- define "leasehold.volumePod" -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
{{- include "leasehold.podOptions" . }}
{{- include "leasehold.podSecurity" . | nindent 0 }}
containers:
  - name: volume
    image: {{ quote .Values.image }}
    command: ["true"]
    resources:
      requests:
        cpu: 100m
        memory: 256Mi
    {{- include "leasehold.containerSecurity" . | nindent 4 }}
    volumeMounts:
      - name: backups
        mountPath: /var/lib/leasehold-backups
volumes:
  - name: backups
    persistentVolumeClaim:
      claimName: {{ .Release.Name }}-backups
{{- end }}
