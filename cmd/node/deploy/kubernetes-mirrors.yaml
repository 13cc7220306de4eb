# Autoscaled mirrors of the cluster in kubernetes.yaml. Mirrors have no volume, peer
# port or vote. Create the secret gstate-mirror-certs first: see docs/mirrors.md.
# Requires Kubernetes 1.30 or later, and a metrics server for the autoscaler.
#
# The label differs from that of the members, so that their Services, disruption
# budget and anti-affinity do not select mirrors.
apiVersion: v1
kind: Service
metadata:
  name: gstate-mirror
  labels: { app: gstate-mirror }
spec:
  selector: { app: gstate-mirror }
  ports:
    - { name: http, port: 8000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gstate-mirror
spec:
  maxUnavailable: 25%
  selector:
    matchLabels: { app: gstate-mirror }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: gstate-mirror
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: gstate-mirror }
  minReplicas: 2
  maxReplicas: 50
  # Memory is no measure of load, because every mirror holds the whole state.
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: 70 }
  behavior:
    # Each new mirror loads a snapshot from a member.
    scaleUp:
      policies:
        - { type: Pods, value: 10, periodSeconds: 15 }
    # The watches of a stopped mirror move to the remaining ones.
    scaleDown:
      policies:
        - { type: Percent, value: 25, periodSeconds: 60 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gstate-mirror
spec:
  # There is no replica count, because applying one would override the autoscaler.
  strategy:
    rollingUpdate: { maxSurge: 25%, maxUnavailable: 0 }
  selector:
    matchLabels: { app: gstate-mirror }
  template:
    metadata:
      labels: { app: gstate-mirror }
    spec:
      # Covers the preStop delay and a graceful shutdown, which takes at most 8 s,
      # or 19 s with the defaults of package cluster/service.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: gstate-mirror }
      # This is not a second spread constraint, because the scheduler would then ignore
      # both on machines without zones.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: gstate-mirror }
      containers:
        - name: gstate
          image: gstate
          env:
            - name: GSTATE_MIRROR
              value: "true"
            - name: GSTATE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the node has no zone.
            - name: GSTATE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: GSTATE_JOIN
              value: gstate-0.gstate:7000,gstate-1.gstate:7000,gstate-2.gstate:7000
            # A mirror's certificate cannot join or vote. Do not give these pods a
            # member's certificate or the join token.
            - name: GSTATE_CERTS
              value: /certs
          ports:
            - { name: http, containerPort: 8000 }
          # Keep serving until proxies have stopped routing to this pod.
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
          # Succeeds while the mirror waits for a member or loads the state, so no
          # startup probe is needed, and an outage of the members restarts no mirror.
          livenessProbe:
            httpGet: { path: /healthz/node, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10 # a node that is only overloaded must not be restarted
            failureThreshold: 6
          # Succeeds while the mirror follows a ready member. The threshold outlasts
          # an election or a move to another member.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 6 # a probe waits behind the goroutines of an overloaded service
            failureThreshold: 5
          # The members' memory limits the state, so a mirror needs as much.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certs, mountPath: /certs, readOnly: true }
      volumes:
        - { name: certs, secret: { secretName: gstate-mirror-certs, defaultMode: 0440 } }
