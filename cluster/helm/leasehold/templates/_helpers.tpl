{{/* The variables that both a member and `leasehold restore` need. */}}
{{- define "leasehold.memberEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: DOMAIN
  value: {{ .Release.Name }}-members.$(POD_NAMESPACE).svc
- name: LEASEHOLD_NAME
  value: $(POD_NAME)
- name: LEASEHOLD_DATA_DIR
  value: /var/lib/leasehold/data
- name: LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS
  value: https://$(POD_NAME).$(DOMAIN):2380
- name: LEASEHOLD_INITIAL_CLUSTER
  value: {{ range $i := until (int .Values.members) -}}
    {{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}=https://{{ $.Release.Name }}-{{ $i }}.$(DOMAIN):2380
    {{- end }}
- name: LEASEHOLD_INITIAL_CLUSTER_TOKEN
  value: {{ .Release.Name }}
- name: LEASEHOLD_QUOTA_BACKEND_BYTES
  value: {{ .Values.quotaBytes | int64 | quote }}
{{- end }}

{{- define "leasehold.memberResources" -}}
resources:
  requests:
    cpu: {{ .Values.cpu }}
    memory: {{ .Values.memory }}
  limits:
    memory: {{ .Values.memory }}
{{- end }}

{{- define "leasehold.podSecurity" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{- define "leasehold.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}
