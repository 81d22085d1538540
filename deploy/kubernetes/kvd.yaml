# A cluster of three replicas as a StatefulSet, with TLS and a token. deploy/README.md has the commands that create the
# Secret kvd and found the cluster.
#
# A pod's DNS name is its address, so the address survives rescheduling. Its replica id is in the ConfigMap kvd-replicas, so
# that a pod that has lost its volume can return as a new replica.
apiVersion: v1
kind: Service
metadata:
  name: kvd-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true # replicas must find each other before any of them is ready
  selector: {app.kubernetes.io/name: kvd}
  ports:
  - {name: peers, port: 7000}
  - {name: http, port: 8000}
---
# For clients: it leads only to replicas that can serve a linearizable read.
apiVersion: v1
kind: Service
metadata:
  name: kvd
spec:
  selector: {app.kubernetes.io/name: kvd}
  sessionAffinity: ClientIP # a SCAN cursor is valid only at one replica, and a client may use several connections
  sessionAffinityConfig:
    clientIP: {timeoutSeconds: 86400}
  ports:
  - {name: http, port: 8000}
  - {name: redis, port: 6379}
---
# Each pod reads the file of its name. To replace a replica, change that file as deploy/README.md says.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvd-replicas
data:
  kvd-1.toml: |
    id = 1
    member = ["1=kvd-1.kvd-peers:7000,kvd-1.kvd-peers:8000",
              "2=kvd-2.kvd-peers:7000,kvd-2.kvd-peers:8000",
              "3=kvd-3.kvd-peers:7000,kvd-3.kvd-peers:8000"]
    forbid-founding = true
  kvd-2.toml: |
    id = 2
    member = ["1=kvd-1.kvd-peers:7000,kvd-1.kvd-peers:8000",
              "2=kvd-2.kvd-peers:7000,kvd-2.kvd-peers:8000",
              "3=kvd-3.kvd-peers:7000,kvd-3.kvd-peers:8000"]
    forbid-founding = true
  kvd-3.toml: |
    id = 3
    member = ["1=kvd-1.kvd-peers:7000,kvd-1.kvd-peers:8000",
              "2=kvd-2.kvd-peers:7000,kvd-2.kvd-peers:8000",
              "3=kvd-3.kvd-peers:7000,kvd-3.kvd-peers:8000"]
    forbid-founding = true
---
# An eviction, by a drain or for an upgrade, is refused while another pod is not ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kvd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvd
spec:
  serviceName: kvd-peers
  replicas: 3 # one for each file of kvd-replicas; changing this number does not change the membership
  ordinals: {start: 1} # like the ids of the founders
  podManagementPolicy: Parallel # no pod becomes ready without a quorum
  # A rolling update would delete a pod while another is down, because it ignores the disruption budget.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null # removes the default from a StatefulSet that exists
  selector:
    matchLabels: {app.kubernetes.io/name: kvd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvd}
    spec:
      terminationGracePeriodSeconds: 20 # to transfer leadership and drain in-flight requests
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity: # remove this to try the cluster on fewer than three nodes
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/name: kvd}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: kvd
        image: kvd # replace with the image that you have built from deploy/compose/Dockerfile and pushed
        args: [start, --config, /replicas/$(POD_NAME).toml]
        envFrom: # for the first start only, this overrides forbid-founding; later, an empty volume means lost data
        - configMapRef: {name: kvd-founding, optional: true}
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - {name: KVD_DIR, value: /data/kvd} # the root of a volume may hold lost+found
        - {name: KVD_LISTEN_PEERS, value: ":7000"}
        - {name: KVD_LISTEN_CLIENTS, value: ":8000"}
        - {name: KVD_LISTEN_REDIS, value: ":6379"}
        - {name: KVD_TLS_CERT, value: /secrets/replica.crt}
        - {name: KVD_TLS_KEY, value: /secrets/replica.key}
        - {name: KVD_TLS_CA, value: /secrets/ca.crt}
        - {name: KVD_TOKEN_FILE, value: /secrets/token}
        - {name: KVCTL_TLS_CA, value: /secrets/ca.crt}
        - {name: KVCTL_TOKEN_FILE, value: /secrets/token}
        ports:
        - {name: peers, containerPort: 7000}
        - {name: http, containerPort: 8000}
        - {name: redis, containerPort: 6379}
        # Startup reads the snapshot and the log. Liveness needs no quorum: a restart would not bring one back.
        startupProbe:
          httpGet: {path: /livez, port: http, scheme: HTTPS}
          periodSeconds: 2
          failureThreshold: 300
        livenessProbe:
          httpGet: {path: /livez, port: http, scheme: HTTPS}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: http, scheme: HTTPS}
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          requests: {cpu: "1", memory: 2Gi}
          limits: {memory: 2Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: replicas, mountPath: /replicas, readOnly: true}
        - {name: secrets, mountPath: /secrets, readOnly: true} # without subPath, so that changes reach kvd
      volumes:
      - name: replicas
        configMap: {name: kvd-replicas}
      - name: secrets
        secret: {secretName: kvd, defaultMode: 0440}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
