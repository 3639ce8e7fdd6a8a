{{- /*
Refuses an upgrade while a member is down or about to stop. Kubernetes would restart another member regardless, and the cluster could lose
its quorum. The override names one revision, so that --reuse-values does not carry it into later upgrades.
*/}}
{{- if and .Release.IsUpgrade (ne (int .Values.skipHealthCheckAtRevision) .Release.Revision) }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- $replicas := dig "spec" "replicas" 0 $set | int }}
  {{- $members := int .Values.members }}
  {{- $wait := printf "Wait for `kubectl rollout status statefulset/%s` and for any node drain" .Release.Name }}
  {{- range dig "spec" "volumeClaimTemplates" list $set }}
    {{- if ne (dig "spec" "storageClassName" "" .) ($.Values.storageClassName | default "") }}
      {{- fail (printf "storageClassName cannot change after the installation; set it to %q" (dig "spec" "storageClassName" "" .)) }}
    {{- end }}
  {{- end }}
  {{- $problems := list }}
  {{- $marker := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-founded" .Release.Name) | dig "data" "initial-cluster-state" "" }}
  {{- $mayFound := not (or (include "leasehold.clusterFile" .) (include "leasehold.isOn" .Values.existing) $marker) }}
  {{- if and (gt $replicas 0) (ge $members (mul 2 $replicas)) $mayFound }}
    {{- $problems = append $problems "the new members could form a cluster of their own. Set existing=true, and add one at a time" }}
  {{- end }}
  {{- $isUpdated := true }}
  {{- $nodes := list }}
  {{- range $i := until $replicas }}
    {{- $name := printf "%s-%d" $.Release.Name $i }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
    {{- if lt $i $members }}{{ $nodes = append $nodes (dig "spec" "nodeName" "" $pod) | compact }}{{ end }}
    {{- $ready := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = true }}{{ end }}
    {{- end }}
    {{- if ge $i $members }}
      {{- /* A removed member exits, and its pod keeps restarting it. One that was only evicted still counts for the quorum. */}}
      {{- $seemsRemoved := and (not $ready) (eq (dig "status" "phase" "" $pod) "Running") (not (dig "metadata" "deletionTimestamp" "" $pod)) }}
      {{- if and (not $seemsRemoved) (gt $members 0) }}
        {{- $remedy := "If you did not mean that, use --reuse-values. Otherwise remove it with leasectl and wait for it to exit" }}
        {{- $problems = append $problems (printf "members falls to %d, but %s may still be a member. %s" $members $name $remedy) }}
      {{- end }}
    {{- else if dig "metadata" "deletionTimestamp" "" $pod }}
      {{- $problems = append $problems (printf "pod %s is terminating. %s" $name $wait) }}
    {{- else if not $ready }}
      {{- $problems = append $problems (printf "pod %s is not ready. Repair it first" $name) }}
    {{- else if ne (dig "metadata" "labels" "controller-revision-hash" "" $pod) (dig "status" "updateRevision" "" $set) }}
      {{- $isUpdated = false }}
    {{- end }}
  {{- end }}
  {{- if or (not $isUpdated) (lt (dig "status" "observedGeneration" 0 $set) (dig "metadata" "generation" 0 $set)) }}
    {{- $problems = append $problems (printf "the last rollout has not finished. %s" $wait) }}
  {{- end }}
  {{- if and (eq (include "leasehold.separateNodes" .) "required") (lt (len (uniq $nodes)) (len $nodes)) }}
    {{- $remedy := "Unless each can move to a node of its own with its volume, use --set separateNodes=preferred" }}
    {{- $problems = append $problems (printf "members share a node (they run on %s). %s" (join ", " $nodes) $remedy) }}
  {{- end }}
  {{- with $problems }}
    {{- fail (printf "this upgrade could lose the quorum: %s, or add --set skipHealthCheckAtRevision=%d" (first .) $.Release.Revision) }}
  {{- end }}
{{- end }}
