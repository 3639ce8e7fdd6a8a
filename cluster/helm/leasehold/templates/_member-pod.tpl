{{/* The spec of a member's pod. */}}
{{- define "leasehold.memberPod" -}}
{{- $delay := include "leasehold.delay" . | int -}}
{{- $clusterFile := include "leasehold.clusterFile" . -}}
{{- $marksFounded := include "leasehold.marksFounded" . -}}
automountServiceAccountToken: false
{{- if $marksFounded }}
serviceAccountName: {{ .Release.Name }}-founded
{{- end }}
enableServiceLinks: false
# After the preStop delay, a member exits within 5 seconds, unless it must first finish repairing its data directory.
terminationGracePeriodSeconds: {{ add $delay 120 }}
affinity:
  {{- include "leasehold.affinity" . | nindent 2 }}
# A requirement would exclude nodes without a zone, and could conflict with the zones of existing volumes.
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "leasehold.selector" . | nindent 8 }}
{{- include "leasehold.podOptions" . }}
{{- include "leasehold.podSecurity" . | nindent 0 }}
initContainers:
  # Exits at once, unless the ConfigMap below exists. Then it keeps the member from starting, so that a backup can be restored.
  - name: maintenance
    image: {{ quote .Values.image }}
    command: [sh, -c, 'test -z "$HOLD" || exec sleep infinity']
    env:
      - name: HOLD
        valueFrom:
          configMapKeyRef:
            name: {{ .Release.Name }}-maintenance
            key: hold
            optional: true
      {{- include "leasehold.memberEnv" . | nindent 6 }}
    {{- include "leasehold.memberResources" . | nindent 4 }}
    {{- include "leasehold.containerSecurity" . | nindent 4 }}
    volumeMounts:
      - name: data
        mountPath: /var/lib/leasehold
      {{- if $clusterFile }}{{ include "leasehold.clusterFileMount" . | nindent 6 }}{{ end }}
containers:
  - name: leasehold
    image: {{ quote .Values.image }}
    {{- /* An image that predates cluster files refuses the flag. It would ignore the variable, and start without TLS. */}}
    {{- $args := .Values.extraArgs | default list }}
    {{- if $clusterFile }}{{ $args = prepend $args "--cluster-file=/etc/leasehold/keys/member.json" }}{{ end }}
    {{- with $args }}
    args: {{ toJson . }}
    {{- end }}
    env:
      {{- include "leasehold.memberEnv" . | nindent 6 }}
      {{- if not $clusterFile }}
      - name: LEASEHOLD_LISTEN_CLIENT_URLS
        value: https://0.0.0.0:2379
      - name: LEASEHOLD_ADVERTISE_CLIENT_URLS
        value: https://$(POD_NAME).$(DOMAIN):2379
      - name: LEASEHOLD_LISTEN_PEER_URLS
        value: https://0.0.0.0:2380
      - name: LEASEHOLD_INITIAL_CLUSTER_STATE
      {{- if $marksFounded }}
        valueFrom:
          configMapKeyRef:
            name: {{ .Release.Name }}-founded
            key: initial-cluster-state
            optional: true
      {{- else }}
        value: existing
      {{- end }}
      {{- end }}
      # For probes and Prometheus, without TLS.
      - name: LEASEHOLD_LISTEN_METRICS_URLS
        value: http://0.0.0.0:2381
      {{- if not $clusterFile }}
      - name: LEASEHOLD_CERT_FILE
        value: /etc/leasehold/tls/server.crt
      - name: LEASEHOLD_KEY_FILE
        value: /etc/leasehold/tls/server.key
      - name: LEASEHOLD_TRUSTED_CA_FILE
        value: /etc/leasehold/tls/clients-ca.crt
      - name: LEASEHOLD_PEER_CERT_FILE
        value: /etc/leasehold/tls/peer.crt
      - name: LEASEHOLD_PEER_KEY_FILE
        value: /etc/leasehold/tls/peer.key
      - name: LEASEHOLD_PEER_TRUSTED_CA_FILE
        value: /etc/leasehold/tls/members-ca.crt
      {{- end }}
      {{- if not (has (toJson .Values.historyRetention) (list "null" `""`)) }}
      - name: LEASEHOLD_AUTO_COMPACTION_RETENTION
        value: {{ .Values.historyRetention | toJson | trimAll `"` | quote }}
      {{- end }}
      {{- with .Values.extraEnv }}{{ toYaml . | nindent 6 }}{{ end }}
    ports:
      - name: client
        containerPort: 2379
      - name: peer
        containerPort: 2380
      - name: metrics
        containerPort: 2381
    # Node drains ignore minReadySeconds, so an evicted member stays in the quorum for that time.
    lifecycle:
      preStop:
        exec:
          command: [sleep, "{{ $delay }}"]
    # The ports open after the data is loaded. A new or restored member also waits for a majority, and for earlier locks to expire.
    startupProbe:
      httpGet:
        path: /livez
        port: metrics
      periodSeconds: 5
      timeoutSeconds: 5
      failureThreshold: 120
    livenessProbe:
      httpGet:
        path: /livez
        port: metrics
      periodSeconds: 10
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 10
    # A CORRUPT alarm is cluster-wide and would empty the Service. The corrupt member itself fails the read check.
    readinessProbe:
      httpGet:
        path: /readyz?exclude=data_corruption
        port: metrics
      periodSeconds: 5
      timeoutSeconds: 6
      failureThreshold: 2
    {{- include "leasehold.memberResources" . | nindent 4 }}
    {{- include "leasehold.containerSecurity" . | nindent 4 }}
    volumeMounts:
      - name: data
        mountPath: /var/lib/leasehold
      {{- if $clusterFile }}
      {{- include "leasehold.clusterFileMount" . | nindent 6 }}
      {{- else }}
      - name: certificates
        mountPath: /etc/leasehold/tls
        readOnly: true
      {{- end }}
  {{- if $marksFounded }}
  # Ends the members' right to found a cluster, and then sleeps. It stays running after any failure, so that the pod stays ready.
  - name: mark-founded
    image: {{ quote .Values.image }}
    command: [sh, -c, 'trap "exit 0" TERM; { node --input-type=module --eval "$SCRIPT"; exec sleep infinity; } & wait']
    env:
      - name: POD_NAMESPACE
        valueFrom:
          fieldRef:
            fieldPath: metadata.namespace
      - name: READY_URL
        value: http://127.0.0.1:2381/readyz?exclude=data_corruption
      {{- if $clusterFile }}
      - name: CLUSTER_FILE
        value: /etc/leasehold/keys/member.json
      {{- end }}
      - name: CONFIG_MAP_PATH
        value: /api/v1/namespaces/$(POD_NAMESPACE)/configmaps/{{ .Release.Name }}-founded
      - name: TOKEN_FILE
        value: /etc/leasehold/api/token
      - name: NODE_EXTRA_CA_CERTS
        value: /etc/leasehold/api/ca.crt
      - name: SCRIPT
        value: |
          {{- .Files.Get "files/mark-founded.mjs" | trim | nindent 10 }}
    resources:
      requests:
        cpu: 10m
        memory: 32Mi
      limits:
        memory: 256Mi
    {{- include "leasehold.containerSecurity" . | nindent 4 }}
    volumeMounts:
      {{- if $clusterFile }}{{ include "leasehold.clusterFileMount" . | nindent 6 }}{{ end }}
      - name: api
        mountPath: /etc/leasehold/api
        readOnly: true
  {{- end }}
volumes:
  {{- if $clusterFile }}
  - name: cluster-file
    projected:
      defaultMode: 0440
      sources:
        - secret:
            name: {{ quote $clusterFile }}
            items: [{key: member.json, path: member.json}]
        - configMap:
            name: {{ .Release.Name }}-founded
            optional: true
  {{- else }}
  - name: certificates
    {{- if or .Values.serverTlsSecret .Values.peerTlsSecret }}
    projected:
      defaultMode: 0440
      sources:
        - secret:
            name: {{ required "peerTlsSecret also needs serverTlsSecret" .Values.serverTlsSecret | quote }}
            items: [{key: tls.crt, path: server.crt}, {key: tls.key, path: server.key}, {key: ca.crt, path: clients-ca.crt}]
        - secret:
            name: {{ required "serverTlsSecret also needs peerTlsSecret" .Values.peerTlsSecret | quote }}
            items: [{key: tls.crt, path: peer.crt}, {key: tls.key, path: peer.key}, {key: ca.crt, path: members-ca.crt}]
    {{- else }}
    secret:
      secretName: {{ .Values.certificates | default "leasehold-members" | quote }}
      defaultMode: 0440
    {{- end }}
  {{- end }}
  {{- if $marksFounded }}
  - name: api
    projected:
      defaultMode: 0440
      sources:
        - serviceAccountToken:
            path: token
        - configMap:
            name: kube-root-ca.crt
  {{- end }}
{{- end }}
