# A three-node cluster. Each pod has a stable name and address (gstate-0.gstate),
# its own volume and its own machine. Create the certificate secrets first: see
# docs/operations.md. Requires Kubernetes 1.30 or later, for the preStop sleep action.
# On older versions, remove "lifecycle"; clients must then retry the requests that
# fail during an update.
#
# Before Kubernetes 1.35, the pods are still spread over the zones, but GSTATE_ZONE is
# empty and the nodes have no zones. For members with zonal volumes, store each running
# pod's zone in a config file:
#
#   mkdir zones
#   for pod in gstate-0 gstate-1 gstate-2; do
#     machine=$(kubectl get pod $pod -o jsonpath='{.spec.nodeName}')
#     zone=$(kubectl get node $machine -o jsonpath='{.metadata.labels.topology\.kubernetes\.io/zone}')
#     echo "zone: '$zone'" >zones/$pod.yaml
#   done
#   kubectl create configmap gstate-zones --from-file=zones
#
# Mount that ConfigMap at /zones, add GSTATE_CONFIG with the value
# /zones/$(GSTATE_ID).yaml to the end of "env", and run kubernetes-update.sh. A pod does
# not start without its file, so add one with {} before you grow, and fill it in
# afterwards. For mirrors, run one Deployment per zone, with a nodeSelector and a fixed
# GSTATE_ZONE.
apiVersion: v1
kind: Service
metadata:
  name: gstate
  labels: { app: gstate }
spec:
  clusterIP: None
  # Nodes must be able to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app: gstate }
  ports:
    - { name: members, port: 7000 }
    - { name: http, port: 8000 }
---
# The service for clients: it routes only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: gstate-http
  labels: { app: gstate }
spec:
  selector: { app: gstate }
  ports:
    - { name: http, port: 8000 }
---
# Draining machines and kubernetes-update.sh evict a ready pod only if all are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gstate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: gstate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gstate
spec:
  serviceName: gstate
  replicas: 3
  # Start all pods at once, because a new cluster forms only when all three are running.
  podManagementPolicy: Parallel
  # With that policy, a rolling update deletes a ready pod even while another is not
  # ready, which loses the quorum. Run kubernetes-update.sh after changing the template.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: { app: gstate }
  template:
    metadata:
      labels: { app: gstate }
    spec:
      # Covers the preStop delay and a graceful shutdown, which takes at most 8 s,
      # or 19 s with the defaults of package cluster/service.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: gstate }
      # DoNotSchedule would enforce the spread, but schedules nothing on machines without zones.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: gstate }
      containers:
        - name: gstate
          image: gstate
          env:
            - name: GSTATE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the node has no zone.
            - name: GSTATE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            # The initial members. Do not change the list: further pods join through it.
            - name: GSTATE_PEERS
              value: gstate-0=gstate-0.gstate:7000,gstate-1=gstate-1.gstate:7000,gstate-2=gstate-2.gstate:7000
            # With "true", the pods wait instead of starting a new cluster if all three lose their volumes.
            - name: GSTATE_NO_BOOTSTRAP
              value: "false"
            - name: GSTATE_ADVERTISE
              value: $(GSTATE_ID).gstate:7000
            - name: GSTATE_CERTS
              value: /certs/$(GSTATE_ID)
            - name: GSTATE_JOIN_TOKEN
              valueFrom: { secretKeyRef: { name: gstate-join, key: token, optional: true } }
          ports:
            - { name: members, containerPort: 7000 }
            - { name: http, containerPort: 8000 }
          # Keep serving until proxies have stopped routing to this pod. The kubelet
          # does the waiting, because the image has no sleep program.
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
          # Fails only if this node has stopped, never because other nodes are
          # down.
          livenessProbe:
            httpGet: { path: /healthz/node, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10 # a node that is only overloaded must not be restarted
            failureThreshold: 6
          # Succeeds when the node can serve writes and linearizable reads.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 6 # a probe waits behind the goroutines of an overloaded service
          # Reading the log after a crash can take longer than the liveness probe
          # allows.
          startupProbe:
            httpGet: { path: /healthz/node, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 6
            failureThreshold: 120
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: certs-0, mountPath: /certs/gstate-0, readOnly: true }
            - { name: certs-1, mountPath: /certs/gstate-1, readOnly: true }
            - { name: certs-2, mountPath: /certs/gstate-2, readOnly: true }
            - { name: certs-3, mountPath: /certs/gstate-3, readOnly: true }
            - { name: certs-4, mountPath: /certs/gstate-4, readOnly: true }
      volumes:
        - { name: certs-0, secret: { secretName: gstate-certs-0, defaultMode: 0440 } }
        - { name: certs-1, secret: { secretName: gstate-certs-1, defaultMode: 0440 } }
        - { name: certs-2, secret: { secretName: gstate-certs-2, defaultMode: 0440 } }
        - { name: certs-3, secret: { secretName: gstate-certs-3, defaultMode: 0440, optional: true } }
        - { name: certs-4, secret: { secretName: gstate-certs-4, defaultMode: 0440, optional: true } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
