{{/* The spec of a member's pod. */}}
{{- define "leasehold.memberPod" -}}
{{- $delay := include "leasehold.delay" . | int -}}
automountServiceAccountToken: false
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
      {{- if .Values.clusterFile }}{{ include "leasehold.clusterFileMount" . | nindent 6 }}{{ end }}
containers:
  - name: leasehold
    image: {{ quote .Values.image }}
    {{- /* An image that predates cluster files refuses the flag. It would ignore the variable, and start without TLS. */}}
    {{- $args := .Values.extraArgs | default list }}
    {{- if .Values.clusterFile }}{{ $args = prepend $args "--cluster-file=/etc/leasehold/keys/member.json" }}{{ end }}
    {{- with $args }}
    args: {{ toJson . }}
    {{- end }}
    env:
      {{- include "leasehold.memberEnv" . | nindent 6 }}
      {{- if not .Values.clusterFile }}
      - name: LEASEHOLD_LISTEN_CLIENT_URLS
        value: https://0.0.0.0:2379
      - name: LEASEHOLD_ADVERTISE_CLIENT_URLS
        value: https://$(POD_NAME).$(DOMAIN):2379
      - name: LEASEHOLD_LISTEN_PEER_URLS
        value: https://0.0.0.0:2380
      {{- if include "leasehold.isOn" .Values.existing }}
      - name: LEASEHOLD_INITIAL_CLUSTER_STATE
        value: existing
      {{- end }}
      {{- end }}
      # For probes and Prometheus, without TLS.
      - name: LEASEHOLD_LISTEN_METRICS_URLS
        value: http://0.0.0.0:2381
      {{- if not .Values.clusterFile }}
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
    # The ports open after the data is loaded. A new or restored member also waits for a majority.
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
      {{- if .Values.clusterFile }}
      {{- include "leasehold.clusterFileMount" . | nindent 6 }}
      {{- else }}
      - name: certificates
        mountPath: /etc/leasehold/tls
        readOnly: true
      {{- end }}
volumes:
  {{- if .Values.clusterFile }}
  {{- include "leasehold.clusterFileVolume" (list . "member.json") | nindent 2 }}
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
      secretName: {{ quote .Values.certificates }}
      defaultMode: 0440
    {{- end }}
  {{- end }}
{{- end }}
