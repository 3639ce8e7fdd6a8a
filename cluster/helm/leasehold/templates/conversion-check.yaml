{{- /* Refuses an upgrade that gives the members other credentials by default, or converts them while they run. It has no override. */}}
{{- $set := dict }}
{{- if .Release.IsUpgrade }}{{ $set = lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}{{ end }}
{{- if $set }}
  {{- $before := "" }}
  {{- range $set.spec.template.spec.volumes }}
    {{- if and (eq .name "cluster-file") .projected }}
      {{- $before = (first .projected.sources).secret.name }}
    {{- else if eq .name "cluster-file" }}
      {{- $before = .secret.secretName }}
    {{- end }}
  {{- end }}
  {{- $after := include "leasehold.clusterFile" . }}
  {{- if and $before (not .Values.clusterFile) (ne $before $after) }}
    {{- fail (printf "the members have a cluster file, which these values would take away; add --set clusterFile=%s" $before) }}
  {{- else if and (not $before) $after (not .Values.clusterFile) }}
    {{- fail "the members run without a cluster file, which is now the default; to keep them so, add --set certificates=leasehold-members" }}
  {{- else if and (not $before) $after (gt (int $set.spec.replicas) 0) (gt (int .Values.members) 0) }}
    {{- fail "members with and without a cluster file refuse each other. Stop them first with members=0, as docs/operate/etcd-flags.md#convert-in-kubernetes shows" }}
  {{- end }}
{{- end }}
