# A group of three agents. For any other number, change "replicas" and --expect before the first start.
# With fewer than three, also remove the missing pods from --founders.
#
# Later, scale the set: the group keeps up to seven members, and further agents observe.
# - Change "replicas" here, too. Otherwise, the next `kubectl apply` resets the number, and deletes all further pods at once.
# - Change --expect to that number before this file creates a group again.
# - If you scale below three, run `roundelay forget POD` for each pod that is gone, because the group still counts on its vote.
#
# Create the key first:
#   roundelay key generate && kubectl create secret generic roundelay --from-file=group.key
#   kubectl apply -f kubernetes.yaml
# Containers in the same pod reach the agent at 127.0.0.1:7464, so add your application's containers here.
apiVersion: v1
kind: Service
metadata:
  name: roundelay
  labels: {app: roundelay}
spec:
  # Headless, so that the DNS name resolves to the addresses of all agents. It must include those that are not ready:
  # agents only become ready after they have found each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: roundelay}
  ports:
    - {name: agent, port: 7464}
---
# Pods outside the set take detached locks through this name. It lists only the pods that are ready, because an agent
# grants no locks while it drains, which can take an hour.
apiVersion: v1
kind: Service
metadata:
  name: roundelay-ready
spec:
  clusterIP: None
  selector: {app: roundelay}
  ports:
    - {name: agent, port: 7464}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: roundelay
spec:
  serviceName: roundelay
  replicas: 3
  # The agents wait for each other, so they must start at the same time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: roundelay}
  template:
    metadata:
      labels: {app: roundelay}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7464"
    spec:
      # The time of --drain, and 130 s for the stop. Other containers get SIGTERM while the agent drains: one
      # that runs commands under a lock has to wait for them, too.
      terminationGracePeriodSeconds: 3730
      # With the securityContext of the container, this satisfies the "restricted" Pod Security Standard.
      securityContext:
        runAsUser: 7464
        runAsNonRoot: true
        fsGroup: 7464
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: roundelay}
      containers:
        - name: agent
          image: roundelay:latest
          # Use an image that was loaded onto the node. Kubernetes would otherwise always pull the tag "latest".
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          # Every pod runs the same command. The name of an agent is the host name, which is the name of its pod.
          args:
            - agent
            - --listen=0.0.0.0
            - --join=dns:roundelay
            - --expect=3 # the number of replicas when the group is created; later ones join it
            - --founders=roundelay-0,roundelay-1,roundelay-2 # no group is created without these, so new pods never start a second one
            - --drain=1h
            - --group-key=/etc/roundelay/group.key
            - --data-dir=/var/lib/roundelay/data
            - --public-metrics # Prometheus has no key
          ports:
            - {name: agent, containerPort: 7464}
          # The commands end with their pod, so the agent waits for all of them. The next pod gets its volume, so the agent
          # keeps its vote: any two of three pods can then continue.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/roundelay, leave, --drain=1h, --keep-vote]}
          readinessProbe:
            httpGet: {path: /readyz, port: agent}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: agent}
            periodSeconds: 10
            timeoutSeconds: 5
            # A hung agent cannot react to SIGTERM. Without this, it would keep running for the pod's grace period.
            terminationGracePeriodSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/roundelay}
            - {name: key, mountPath: /etc/roundelay, readOnly: true}
      volumes:
        - name: key
          secret: {secretName: roundelay, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
# The group only works while a majority of its members is running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: roundelay
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: roundelay}
