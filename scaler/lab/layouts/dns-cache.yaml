---
# A DNS cache on each node, at the link-local address that the kubelet gives to pods. Kubernetes' own node-cache is
# CoreDNS on a dummy link, which not every kernel has; this one is CoreDNS on an empty bridge.
objects: |
  apiVersion: v1
  kind: ConfigMap
  metadata: {name: node-local-dns, namespace: kube-system}
  data:
    Corefile: |
      .:53 {
          errors
          cache 30
          forward . {{ dns_service }} {
              force_tcp
          }
          health {{ cluster_dns }}:8099
      }
  ---
  apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: node-local-dns, namespace: kube-system}
  spec:
    selector: {matchLabels: {k8s-app: node-local-dns}}
    template:
      metadata: {labels: {k8s-app: node-local-dns}}
      spec:
        hostNetwork: true
        dnsPolicy: Default
        priorityClassName: system-node-critical
        tolerations: [{effect: NoSchedule, operator: Exists}, {effect: NoExecute, operator: Exists}]
        initContainers:
          - name: address
            image: {{ busybox_image }}
            command: [sh, -c, "brctl addbr nodelocaldns; ip address replace {{ cluster_dns }}/32 dev nodelocaldns"]
            securityContext: {capabilities: {add: [NET_ADMIN]}}
        containers:
          - name: node-cache
            image: {{ coredns_image }}
            args: [-conf, /etc/coredns/Corefile]
            ports: [{containerPort: 53, protocol: UDP}, {containerPort: 53, protocol: TCP}]
            livenessProbe:
              httpGet: {host: {{ cluster_dns }}, path: /health, port: 8099}
              initialDelaySeconds: 60
              timeoutSeconds: 5
            volumeMounts: [{name: config, mountPath: /etc/coredns}]
        volumes: [{name: config, configMap: {name: node-local-dns}}]
