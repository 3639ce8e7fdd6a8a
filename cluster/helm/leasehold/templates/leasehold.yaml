{{- $spec := include "leasehold.memberPod" . }}
{{- $labels := merge (include "leasehold.selector" . | fromYaml) (.Values.podLabels | default dict) (.Values.labels | default dict) }}
{{- $annotations := merge (dict "kubectl.kubernetes.io/default-container" "leasehold") (.Values.podAnnotations | default dict) }}
{{- $separateNodes := include "leasehold.separateNodes" . }}
{{- $hash := list (fromYaml $spec) $labels $annotations $separateNodes | toJson | sha256sum | trunc 12 -}}
# Routes clients to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ quote .Release.Name }}
  {{- include "leasehold.metadata" (list . "leasehold") | nindent 2 }}
spec:
  selector:
    {{- include "leasehold.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
---
# Gives each member a DNS name. Members must reach each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  {{- include "leasehold.metadata" (list . "leasehold") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "leasehold.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
    - name: metrics
      port: 2381
---
# Node drains evict one member at a time. Members that still await an upgrade count as unavailable.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote .Release.Name }}
  {{- include "leasehold.metadata" (list . "leasehold") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "leasehold.selector" . | nindent 6 }}
      leasehold/template: {{ $hash | quote }}
---
# A rollout stops the next member even if a drain has just evicted another, so drains wait until it has finished.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-rollout
  {{- include "leasehold.metadata" (list . "leasehold") | nindent 2 }}
spec:
  maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "leasehold.selector" . | nindent 6 }}
    matchExpressions:
      - {key: leasehold/template, operator: NotIn, values: [{{ $hash | quote }}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  {{- include "leasehold.metadata" (list . "leasehold") | nindent 2 }}
spec:
  replicas: {{ int .Values.members }}
  serviceName: {{ .Release.Name }}-members
  # No member is ready until a majority runs, so pods must start in parallel.
  podManagementPolicy: Parallel
  # A rollout must not stop the next member while DNS caches still have the previous pod's old address.
  minReadySeconds: {{ include "leasehold.delay" . }}
  selector:
    matchLabels:
      {{- include "leasehold.selector" . | nindent 6 }}
  template:
    metadata:
      annotations:
        {{- toYaml $annotations | nindent 8 }}
      labels:
        {{- toYaml $labels | nindent 8 }}
        leasehold/separate-nodes: {{ $separateNodes }}
        leasehold/template: {{ $hash | quote }}
    spec:
      {{- $spec | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ toJson .Values.disk }}
