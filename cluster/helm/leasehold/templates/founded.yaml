{{- if include "leasehold.marksFounded" . }}
{{- $name := printf "%s-founded" .Release.Name }}
{{- $metadata := include "leasehold.metadata" (list . "leasehold") | fromYaml -}}
# Gets a key once the cluster serves.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- /* A marker names its cluster file, so it may outlast the release. Without a file, it would stop a new installation. */}}
  {{- if include "leasehold.clusterFile" . }}
  {{- merge (dict "annotations" (dict "helm.sh/resource-policy" "keep")) $metadata | toYaml | nindent 2 }}
  {{- else }}
  {{- toYaml $metadata | nindent 2 }}
  {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- toYaml $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- toYaml $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
{{- end }}
