# raftvip on the control-plane nodes of a cluster that runs already: docs/kubernetes.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: raftvip
  namespace: kube-system
  labels:
    app.kubernetes.io/name: raftvip
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: raftvip
  # Each pod is a voter: an update stops the next one only when the last one is back.
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1, maxSurge: 0}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raftvip
    spec:
      # kubeadm and k3s give this label different values.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      tolerations:
        - operator: Exists
      hostNetwork: true
      terminationGracePeriodSeconds: 60
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      containers:
        - name: raftvip
          image: localhost/raftvip:VERSION
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW, BPF]
          # No CPU limit: a throttled owner misses heartbeats and loses its lease.
          resources:
            requests: {cpu: 100m, memory: 64Mi}
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 7356, path: /healthz}
            initialDelaySeconds: 15
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 7356, path: /readyz}
            periodSeconds: 2
          volumeMounts:
            - {name: config, mountPath: /etc/raftvip, readOnly: true}
            - {name: data, mountPath: /var/lib/raftvip}
            - {name: socket, mountPath: /run/raftvip}
      volumes:
        # The node's identity and votes have to outlive the pod.
        - name: data
          hostPath: {path: /var/lib/raftvip, type: DirectoryOrCreate}
        # With the socket on the host, "raftvip status" works there while the API server is down.
        - name: socket
          hostPath: {path: /run/raftvip, type: DirectoryOrCreate}
        - name: config
          projected:
            # 0400: raftvip refuses a secret that others can read.
            defaultMode: 256
            sources:
              - configMap: {name: raftvip}
              - secret: {name: raftvip}
