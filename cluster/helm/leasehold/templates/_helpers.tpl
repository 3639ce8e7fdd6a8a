{{/* Any value may be missing, because `helm upgrade --reuse-values` ignores new entries in values.yaml. */}}

{{- define "leasehold.selector" -}}
app.kubernetes.io/name: leasehold
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* The labels and annotations of a resource. Takes a list of the root context and the component's name. */}}
{{- define "leasehold.metadata" -}}
{{- $root := first . -}}
{{- $own := dict "app.kubernetes.io/name" (last .) "app.kubernetes.io/instance" $root.Release.Name -}}
labels:
  {{- merge $own ($root.Values.labels | default dict) | toYaml | nindent 2 }}
{{- with $root.Values.annotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Is empty if the value is missing or means "off", also as a string. */}}
{{- define "leasehold.isOn" -}}
{{ if and . (not (has (toString . | lower | trim) (list "" "false" "no" "off" "0"))) }}true{{ end }}
{{- end }}

{{/* Takes a list of a value and its default. Unlike `default`, it keeps 0. */}}
{{- define "leasehold.orDefault" -}}
{{ if has (toJson (first .)) (list "null" `""`) }}{{ last . }}{{ else }}{{ toJson (first .) | trimAll `"` }}{{ end }}
{{- end }}

{{/* The name of the Secret with the cluster file. It is empty if the values ask for etcd's flags. */}}
{{- define "leasehold.clusterFile" -}}
{{- $usesFlags := or .Values.certificates .Values.serverTlsSecret .Values.peerTlsSecret (include "leasehold.isOn" .Values.existing) }}
{{- .Values.clusterFile | default (ternary (printf "%s-keys" .Release.Name) "" (empty $usesFlags)) }}
{{- end }}

{{/* Is empty if the values already keep empty members from founding a cluster. Otherwise the pods record its founding. */}}
{{- define "leasehold.marksFounded" -}}
{{ if or (include "leasehold.clusterFile" .) (not (include "leasehold.isOn" .Values.existing)) }}true{{ end }}
{{- end }}

{{- define "leasehold.delay" -}}
{{ if eq (int .Values.members) 1 }}0{{ else }}{{ .Values.AsMap | dig "dnsDelaySeconds" 35 | int }}{{ end }}
{{- end }}

{{/* The values that go unchanged into the pods of members and backups. */}}
{{- define "leasehold.podOptions" -}}
{{- range $name, $value := pick .Values.AsMap "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if $value }}
{{ $name }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "leasehold.separateNodes" -}}
{{ .Values.separateNodes | default "required" }}
{{- end }}

{{/* Adds the rule that separates the members to the user's affinity. */}}
{{- define "leasehold.affinity" -}}
{{- $mode := include "leasehold.separateNodes" . }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "leasehold.selector" . | fromYaml)) }}
{{- if ne $mode "required" }}
  {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- else }}
  {{- /* The rule of a running pod also binds new ones. Without this exception, a rollout that relaxes it could never begin. */}}
  {{- $exception := dict "key" "leasehold/separate-nodes" "operator" "NotIn" "values" (list "preferred") }}
  {{- $_ := set $term.labelSelector "matchExpressions" (list $exception) }}
{{- end }}
{{- $field := printf "%sDuringSchedulingIgnoredDuringExecution" (ternary "required" "preferred" (eq $mode "required")) }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $terms := append (get ($affinity.podAntiAffinity | default dict) $field | default list) $term }}
{{- mergeOverwrite $affinity (dict "podAntiAffinity" (dict $field $terms)) | toYaml }}
{{- end }}

{{/* The variables that both a member and `leasehold restore` need. */}}
{{- define "leasehold.memberEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- if not (include "leasehold.clusterFile" .) }}
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: DOMAIN
  value: {{ .Release.Name }}-members.$(POD_NAMESPACE).svc
{{- end }}
- name: LEASEHOLD_NAME
  value: $(POD_NAME)
- name: LEASEHOLD_DATA_DIR
  value: /var/lib/leasehold/data
{{- if include "leasehold.clusterFile" . }}
- name: LEASEHOLD_CLUSTER_FILE
  value: /etc/leasehold/keys/member.json
{{- else }}
- name: LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS
  value: https://$(POD_NAME).$(DOMAIN):2380
- name: LEASEHOLD_INITIAL_CLUSTER
  value: {{ range $i := until (int .Values.members) -}}
    {{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}=https://{{ $.Release.Name }}-{{ $i }}.$(DOMAIN):2380
    {{- end }}
- name: LEASEHOLD_INITIAL_CLUSTER_TOKEN
  value: {{ quote .Release.Name }}
{{- end }}
- name: LEASEHOLD_QUOTA_BACKEND_BYTES
  value: {{ .Values.quotaBytes | int64 | quote }}
{{- end }}

{{- define "leasehold.clusterFileMount" -}}
- name: cluster-file
  mountPath: /etc/leasehold/keys
  readOnly: true
{{- end }}

{{- define "leasehold.memberResources" -}}
resources:
  requests:
    cpu: {{ toJson .Values.cpu }}
    memory: {{ toJson .Values.memory }}
  limits:
    memory: {{ toJson .Values.memory }}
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
