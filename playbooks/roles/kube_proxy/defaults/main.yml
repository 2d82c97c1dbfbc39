---
kube_proxy_kubeconfig: ""
kube_proxy_mode: ""
kube_proxy_ipvs_scheduler: ""
kube_proxy_conntrack_max_per_core: 32768
kube_proxy_conntrack_min: 131072
kube_proxy_config: {}

_kube_proxy_wanted: "{{ kube_proxy_mode != 'none' }}"
_kube_proxy_bundle:
  files:
    - dest: "{{ bin_dir }}/kube-proxy"
      when: "{{ _kube_proxy_wanted }}"
      binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kube-proxy"
      units: [kube-proxy.service]
    # pod-routes uses this kubeconfig to read the Nodes, even if kube-proxy does not run.
    - dest: /etc/kubernetes/kube-proxy.kubeconfig
      src: "{{ kube_proxy_kubeconfig }}"
      when: "{{ kube_proxy_kubeconfig | length > 0 and (_kube_proxy_wanted or cni == 'routed') }}"
      mode: "0600"
      secret: true
      units: [kube-proxy.service]
    - dest: /var/lib/kube-proxy/config.yaml
      template: kube-proxy/config.yaml.j2
      when: "{{ _kube_proxy_wanted }}"
      # If the inventory does not set them, the node keeps those that it got at its join.
      inherit:
        kube_proxy_mode: '^mode: "?(\w+)'
        kube_proxy_ipvs_scheduler: '^  scheduler: "?([\w-]+)'
      mode: "0600"
      units: [kube-proxy.service]
    - dest: /etc/systemd/system/kube-proxy.service
      template: kube-proxy/kube-proxy.service.j2
      when: "{{ _kube_proxy_wanted }}"
      units: [kube-proxy.service]
  units:
    - name: kube-proxy.service
      when: "{{ _kube_proxy_wanted }}"
