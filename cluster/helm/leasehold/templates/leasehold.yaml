{{- /* The default is repeated here because `helm upgrade --reuse-values` ignores new entries in values.yaml. */}}
{{- $delay := .Values.AsMap | dig "dnsDelaySeconds" 35 | int }}
{{- if eq (int .Values.members) 1 }}{{ $delay = 0 }}{{ end -}}
# Routes clients to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
  ports:
    - name: client
      port: 2379
---
# Gives each member a DNS name. Members must reach each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
    - name: metrics
      port: 2381
---
# Node drains evict one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: {{ .Release.Name }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  replicas: {{ .Values.members }}
  serviceName: {{ .Release.Name }}-members
  # No member is ready until a majority runs, so pods must start in parallel.
  podManagementPolicy: Parallel
  # A rollout must not stop the next member while DNS caches still have the previous pod's old address.
  minReadySeconds: {{ $delay }}
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: {{ .Release.Name }}
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: leasehold
      labels:
        app.kubernetes.io/name: leasehold
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # After the preStop delay, a member exits within 5 seconds, unless it must first finish repairing its data directory.
      terminationGracePeriodSeconds: {{ add $delay 120 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: leasehold
              app.kubernetes.io/instance: {{ .Release.Name }}
      {{- include "leasehold.podSecurity" . | nindent 6 }}
      initContainers:
        # Exits at once, unless the ConfigMap below exists. Then it keeps the member from starting, so that a backup can be restored.
        - name: maintenance
          image: {{ .Values.image }}
          command: [sh, -c, 'test -z "$HOLD" || exec sleep infinity']
          env:
            - name: HOLD
              valueFrom:
                configMapKeyRef:
                  name: {{ .Release.Name }}-maintenance
                  key: hold
                  optional: true
            {{- include "leasehold.memberEnv" . | nindent 12 }}
          {{- include "leasehold.memberResources" . | nindent 10 }}
          {{- include "leasehold.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/leasehold
      containers:
        - name: leasehold
          image: {{ .Values.image }}
          env:
            {{- include "leasehold.memberEnv" . | nindent 12 }}
            - name: LEASEHOLD_LISTEN_CLIENT_URLS
              value: https://0.0.0.0:2379
            - name: LEASEHOLD_ADVERTISE_CLIENT_URLS
              value: https://$(POD_NAME).$(DOMAIN):2379
            - name: LEASEHOLD_LISTEN_PEER_URLS
              value: https://0.0.0.0:2380
            {{- if .Values.existing }}
            - name: LEASEHOLD_INITIAL_CLUSTER_STATE
              value: existing
            {{- end }}
            # For probes and Prometheus, without TLS.
            - name: LEASEHOLD_LISTEN_METRICS_URLS
              value: http://0.0.0.0:2381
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
          {{- include "leasehold.memberResources" . | nindent 10 }}
          {{- include "leasehold.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/leasehold
            - name: certificates
              mountPath: /etc/leasehold/tls
              readOnly: true
      volumes:
        - name: certificates
          secret:
            secretName: {{ .Values.certificates }}
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.disk }}
