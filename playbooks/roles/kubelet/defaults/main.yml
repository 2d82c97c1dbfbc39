---
ca_certificate: "{{ pki_dir | default(inventory_dir ~ '/pki') }}/ca.crt"
kubelet_bootstrap_kubeconfig: ""
kubelet_max_pods: 110
# Kubelets with in-tree credential providers (up to 1.26) query the EC2 metadata address at every start, and wait about
# ten seconds if it does not answer. Set to [] on EC2.
kubelet_environment: [AWS_EC2_METADATA_DISABLED=true]
# Seconds between the kubelet's checks of its own status; it reports only changes to the API. If the first check comes
# too early (before its pod lifecycle events run), the node is not Ready until the next one. With Kubernetes' own 10 s,
# a join can take that much longer.
kubelet_status_seconds: 4
kubelet_resolv_conf: ""
kubelet_config: {}
kubelet_extra_args: {}

_kubelet_on_master: "{{ 'masters' in group_names }}"
_kubelet_bundle:
  files:
    - dest: "{{ bin_dir }}/kubelet"
      binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kubelet"
      units: [kubelet.service]
    - dest: /etc/kubernetes/pki/ca.crt
      src: "{{ ca_certificate }}"
      units: [kubelet.service]
    - dest: /var/lib/kubelet/bootstrap.kubeconfig
      src: "{{ kubelet_bootstrap_kubeconfig }}"
      when: "{{ kubelet_bootstrap_kubeconfig | length > 0 }}"
      mode: "0600"
      secret: true
      units: [kubelet.service]
    - dest: /var/lib/kubelet/config.yaml
      template: kubelet/config.yaml.j2
      mode: "0600"
      units: [kubelet.service]
    - dest: /etc/systemd/system/kubelet.service
      template: kubelet/kubelet.service.j2
      mode: "0600"
      legacy: {mode: "0644"}
      units: [kubelet.service]
  units:
    - name: kubelet.service
