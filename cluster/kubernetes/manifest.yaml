# biome-ignore-all format: made from cluster/helm/leasehold by `npm run fix`.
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
      leasehold/template: "c777c06429e0"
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
      - {key: leasehold/template, operator: NotIn, values: ["c777c06429e0"]}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: leasehold-founded
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
---
# Gets a key once the cluster serves.
apiVersion: v1
kind: ConfigMap
metadata:
  name: leasehold-founded
  annotations:
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: leasehold-founded
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [leasehold-founded]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: leasehold-founded
  labels:
    app.kubernetes.io/instance: leasehold
    app.kubernetes.io/name: leasehold
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: leasehold-founded
subjects:
  - kind: ServiceAccount
    name: leasehold-founded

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
        leasehold/template: "c777c06429e0"
    spec:
      automountServiceAccountToken: false
      serviceAccountName: leasehold-founded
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
          image: "leasehold:0.8.0"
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
            - name: LEASEHOLD_NAME
              value: $(POD_NAME)
            - name: LEASEHOLD_DATA_DIR
              value: /var/lib/leasehold/data
            - name: LEASEHOLD_CLUSTER_FILE
              value: /etc/leasehold/keys/member.json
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
            - name: cluster-file
              mountPath: /etc/leasehold/keys
              readOnly: true
      containers:
        - name: leasehold
          image: "leasehold:0.8.0"
          args: ["--cluster-file=/etc/leasehold/keys/member.json"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: LEASEHOLD_NAME
              value: $(POD_NAME)
            - name: LEASEHOLD_DATA_DIR
              value: /var/lib/leasehold/data
            - name: LEASEHOLD_CLUSTER_FILE
              value: /etc/leasehold/keys/member.json
            - name: LEASEHOLD_QUOTA_BACKEND_BYTES
              value: "805306368"
            # For probes and Prometheus, without TLS.
            - name: LEASEHOLD_LISTEN_METRICS_URLS
              value: http://0.0.0.0:2381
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
            - name: cluster-file
              mountPath: /etc/leasehold/keys
              readOnly: true
        # Ends the members' right to found a cluster, and then sleeps. It stays running after any failure, so that the pod stays ready.
        - name: mark-founded
          image: "leasehold:0.8.0"
          command: [sh, -c, 'trap "exit 0" TERM; { node --input-type=module --eval "$SCRIPT"; exec sleep infinity; } & wait']
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: READY_URL
              value: http://127.0.0.1:2381/readyz?exclude=data_corruption
            - name: CLUSTER_FILE
              value: /etc/leasehold/keys/member.json
            - name: CONFIG_MAP_PATH
              value: /api/v1/namespaces/$(POD_NAMESPACE)/configmaps/leasehold-founded
            - name: TOKEN_FILE
              value: /etc/leasehold/api/token
            - name: NODE_EXTRA_CA_CERTS
              value: /etc/leasehold/api/ca.crt
            - name: SCRIPT
              value: |
                // Waits until the pod's member serves, and then records that in a ConfigMap, so that members with empty volumes found no
                // second cluster. They mount it beside their cluster file, whose own folder is read-only, or read a flag from it.
                import { readFileSync } from 'node:fs';
                import { setTimeout as sleep } from 'node:timers/promises';

                const { env } = process;
                const timeoutMs = 10_000;

                async function isServing() {
                  try {
                    const response = await fetch(env.READY_URL, { signal: AbortSignal.timeout(timeoutMs) });
                    await response.text();
                    return response.ok;
                  } catch {
                    return false;
                  }
                }

                /** Returns the ConfigMap's data, or undefined if none is needed. */
                function readMarker() {
                  if (env.CLUSTER_FILE === undefined) return { 'initial-cluster-state': 'existing' };
                  const { id, epoch, foundUntil } = JSON.parse(readFileSync(env.CLUSTER_FILE, 'utf8')).member;
                  if (Date.now() >= Date.parse(foundUntil)) return undefined;
                  return { 'member.json.founded': `cluster file ${id} has founded its cluster in epoch ${epoch}\n` };
                }

                async function mark() {
                  const data = readMarker();
                  if (data === undefined) return;
                  const host = env.KUBERNETES_SERVICE_HOST.replace(/.*:.*/, '[$&]');
                  const response = await fetch(`https://${host}:${env.KUBERNETES_SERVICE_PORT}${env.CONFIG_MAP_PATH}`, {
                    method: 'PATCH',
                    headers: {
                      authorization: `Bearer ${readFileSync(env.TOKEN_FILE, 'utf8')}`,
                      'content-type': 'application/merge-patch+json',
                    },
                    body: JSON.stringify({ data }),
                    signal: AbortSignal.timeout(timeoutMs),
                  });
                  if (!response.ok) throw new Error(await response.text());
                }

                for (; ; await sleep(1_000)) {
                  if (!(await isServing())) continue;
                  try {
                    await mark();
                    break;
                  } catch (error) {
                    // A parser's error could quote the secret.
                    const cause = error instanceof SyntaxError ? 'the cluster file is damaged' : (error.cause ?? error).message;
                    process.stderr.write(`cannot write ${env.CONFIG_MAP_PATH} to the Kubernetes API, and will retry: ${cause}\n`);
                    await sleep(timeoutMs);
                  }
                }
                process.stdout.write('members with empty volumes can no longer found a cluster\n');
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: cluster-file
              mountPath: /etc/leasehold/keys
              readOnly: true
            - name: api
              mountPath: /etc/leasehold/api
              readOnly: true
      volumes:
        - name: cluster-file
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: "leasehold-keys"
                  items: [{key: member.json, path: member.json}]
              - configMap:
                  name: leasehold-founded
                  optional: true
        - name: api
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "4Gi"
