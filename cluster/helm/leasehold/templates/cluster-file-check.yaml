{{- /* Refuses a Secret with which a pod could not start. One that does not exist yet is not checked. */}}
{{- $secret := dict }}
{{- with include "leasehold.clusterFile" . }}{{ $secret = lookup "v1" "Secret" $.Release.Namespace . }}{{ end }}
{{- with $secret.data }}
  {{- $subject := printf "clusterFile: the Secret %s" $secret.metadata.name }}
  {{- if not (hasKey . "member.json") }}
    {{- fail (printf "%s has no member.json; create it with --from-file=keys, from the folder of `leasehold init`" $subject) }}
  {{- end }}
  {{- $listed := get . "member.json" | b64dec | fromJson | dig "members" dict }}
  {{- range $i := until (int $.Values.members) }}
    {{- $name := printf "%s-%d" $.Release.Name $i }}
    {{- if not (hasKey $listed $name) }}
      {{- $peer := printf "%s=%s.%s-members.%s.svc" $name $name $.Release.Name $.Release.Namespace }}
      {{- fail (printf "%s does not list %s; add %s to --peers of `leasehold init`, and update the Secret" $subject $name $peer) }}
    {{- end }}
  {{- end }}
{{- end }}
