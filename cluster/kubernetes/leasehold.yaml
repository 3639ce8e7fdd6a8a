# Made from cluster/helm/leasehold by `npm run chart`.
---
# Nodes are emptied one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: leasehold
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: leasehold
---
# For clients, at port 2379 of the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: leasehold
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
spec:
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
  ports:
    - name: client
      port: 2379
---
# Gives each member a name of its own. Members need the others before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-members
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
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
  name: leasehold
  labels:
    app.kubernetes.io/name: leasehold
    app.kubernetes.io/instance: leasehold
spec:
  replicas: 3
  serviceName: leasehold-members
  # A member is ready once a majority runs, so none waits for the one before it.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: leasehold
      app.kubernetes.io/instance: leasehold
  template:
    metadata:
      labels:
        app.kubernetes.io/name: leasehold
        app.kubernetes.io/instance: leasehold
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # On SIGTERM a member hands over the leadership, finishes its calls and ends, in 5 seconds at most.
      terminationGracePeriodSeconds: 10
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: leasehold
              app.kubernetes.io/instance: leasehold
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: leasehold
          image: leasehold:0.3.0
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
            - name: LEASEHOLD_LISTEN_CLIENT_URLS
              value: https://0.0.0.0:2379
            - name: LEASEHOLD_ADVERTISE_CLIENT_URLS
              value: https://$(POD_NAME).$(DOMAIN):2379
            - name: LEASEHOLD_LISTEN_PEER_URLS
              value: https://0.0.0.0:2380
            - name: LEASEHOLD_INITIAL_ADVERTISE_PEER_URLS
              value: https://$(POD_NAME).$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER
              value: leasehold-0=https://leasehold-0.$(DOMAIN):2380,leasehold-1=https://leasehold-1.$(DOMAIN):2380,leasehold-2=https://leasehold-2.$(DOMAIN):2380
            - name: LEASEHOLD_INITIAL_CLUSTER_TOKEN
              value: leasehold
            # Pages for probes and Prometheus, without TLS.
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
            - name: LEASEHOLD_QUOTA_BACKEND_BYTES
              value: "805306368"
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # Its ports open once it has loaded its data, at the first start once a majority is there.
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
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 6
            failureThreshold: 2
          resources:
            requests:
              cpu: 500m
              memory: 1536Mi
            limits:
              memory: 1536Mi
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
            secretName: leasehold-members
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 4Gi
