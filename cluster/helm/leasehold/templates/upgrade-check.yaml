{{- /*
Refuses an upgrade while a member is not ready. Kubernetes would restart another member regardless, and the cluster could lose its quorum.
The override names one revision, so that --reuse-values does not carry it into later upgrades.
*/}}
{{- if and .Release.IsUpgrade (ne (int .Values.skipHealthCheckAtRevision) .Release.Revision) }}
  {{- $replicas := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 }}
  {{- range $i := until (int (min $replicas .Values.members)) }}
    {{- $name := printf "%s-%d" $.Release.Name $i }}
    {{- $ready := false }}
    {{- range lookup "v1" "Pod" $.Release.Namespace $name | dig "status" "conditions" list }}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = true }}{{ end }}
    {{- end }}
    {{- if not $ready }}
      {{- $remedy := printf "Repair it first, or add --set skipHealthCheckAtRevision=%d" $.Release.Revision }}
      {{- fail (printf "pod %s is not ready, and restarting another member could lose the quorum. %s" $name $remedy) }}
    {{- end }}
  {{- end }}
{{- end }}
