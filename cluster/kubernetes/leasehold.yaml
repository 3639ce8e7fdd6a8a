# Made from cluster/helm/leasehold by `npm run chart`.
---
# Node drains evict one member at a time. Members that still await an upgrade count as unavailable.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "leasehold"
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: "leasehold"
      leasehold/template: "1fc95133f8fe"
---
# A rollout stops the next member even if a drain has just evicted another, so drains wait until it has finished.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: leasehold-rollout
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
spec:
  maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: "leasehold"
    matchExpressions:
      - {key: leasehold/template, operator: NotIn, values: ["1fc95133f8fe"]}
---
# Routes clients to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: "leasehold"
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
spec:
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: "leasehold"
  ports:
    - name: client
      port: 2379
---
# Gives each member a DNS name. Members must reach each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-members
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: "leasehold"
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
    - name: metrics
      port: 2381
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "leasehold"
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
spec:
  replicas: 3
  serviceName: leasehold-members
  # No member is ready until a majority runs, so pods must start in parallel.
  podManagementPolicy: Parallel
  # A rollout must not stop the next member while DNS caches still have the previous pod's old address.
  minReadySeconds: 35
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: "leasehold"
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: leasehold
      labels:
        app.kubernetes.io/instance: leasehold
        app.kubernetes.io/name: leasehold
        leasehold/separate-nodes: required
        leasehold/template: "1fc95133f8fe"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # After the preStop delay, a member exits within 5 seconds, unless it must first finish repairing its data directory.
      terminationGracePeriodSeconds: 155
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchExpressions:
              - key: leasehold/separate-nodes
                operator: NotIn
                values:
                - preferred
              matchLabels:
                app.kubernetes.io/instance: leasehold
                app.kubernetes.io/name: leasehold
            topologyKey: kubernetes.io/hostname
      # A requirement would exclude nodes without a zone, and could conflict with the zones of existing volumes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: leasehold
              app.kubernetes.io/instance: "leasehold"
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # Exits at once, unless the ConfigMap below exists. Then it keeps the member from starting, so that a backup can be restored.
        - name: maintenance
          image: "leasehold:0.6.0"
          command: [sh, -c, 'test -z "$HOLD" || exec sleep infinity']
          env:
            - name: HOLD
              valueFrom:
                configMapKeyRef:
                  name: leasehold-maintenance
                  key: hold
                  optional: true
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: leasehold-members.$(POD_NAMESPACE).svc
            - name: LEASEHOLD_NAME
              value: $(POD_NAME)
            - name: LEASEHOLD_DATA_DIR
              value: /var/lib/leasehold/data
            - name: LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS
              value: https://$(POD_NAME).$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER
              value: leasehold-0=https://leasehold-0.$(DOMAIN):2380,leasehold-1=https://leasehold-1.$(DOMAIN):2380,leasehold-2=https://leasehold-2.$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER_TOKEN
              value: "leasehold"
            - name: LEASEHOLD_QUOTA_BACKEND_BYTES
              value: "805306368"
          resources:
            requests:
              cpu: "500m"
              memory: "1536Mi"
            limits:
              memory: "1536Mi"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/leasehold
      containers:
        - name: leasehold
          image: "leasehold:0.6.0"
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: leasehold-members.$(POD_NAMESPACE).svc
            - name: LEASEHOLD_NAME
              value: $(POD_NAME)
            - name: LEASEHOLD_DATA_DIR
              value: /var/lib/leasehold/data
            - name: LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS
              value: https://$(POD_NAME).$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER
              value: leasehold-0=https://leasehold-0.$(DOMAIN):2380,leasehold-1=https://leasehold-1.$(DOMAIN):2380,leasehold-2=https://leasehold-2.$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER_TOKEN
              value: "leasehold"
            - name: LEASEHOLD_QUOTA_BACKEND_BYTES
              value: "805306368"
            - name: LEASEHOLD_LISTEN_CLIENT_URLS
              value: https://0.0.0.0:2379
            - name: LEASEHOLD_ADVERTISE_CLIENT_URLS
              value: https://$(POD_NAME).$(DOMAIN):2379
            - name: LEASEHOLD_LISTEN_PEER_URLS
              value: https://0.0.0.0:2380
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
                command: [sleep, "35"]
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
          resources:
            requests:
              cpu: "500m"
              memory: "1536Mi"
            limits:
              memory: "1536Mi"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/leasehold
            - name: certificates
              mountPath: /etc/leasehold/tls
              readOnly: true
      volumes:
        - name: certificates
          secret:
            secretName: "leasehold-members"
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "4Gi"
