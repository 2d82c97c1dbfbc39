kind: KubeProxyConfiguration
apiVersion: kubeproxy.config.k8s.io/v1alpha1
bindAddress: 0.0.0.0
clientConnection:
  kubeconfig: "/etc/kubernetes/kube-proxy.kubeconfig"
clusterCIDR: "10.244.0.0/16"
conntrack:
  maxPerCore: 0
  min: 0
healthzBindAddress: 0.0.0.0:10256
hostnameOverride: "{{ scaler.node_name }}"
metricsBindAddress: 0.0.0.0:10249
mode: "iptables"
