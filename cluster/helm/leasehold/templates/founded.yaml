{{- if include "leasehold.clusterFile" . }}
{{- $name := printf "%s-founded" .Release.Name }}
{{- $metadata := include "leasehold.metadata" (list . "leasehold") | fromYaml -}}
# Gets the key member.json.founded once the cluster serves. Like the volumes, it outlasts the release.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- merge (dict "annotations" (dict "helm.sh/resource-policy" "keep")) $metadata | toYaml | nindent 2 }}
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
