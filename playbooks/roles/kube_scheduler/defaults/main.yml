---
kube_scheduler_pki: ""
kube_scheduler_extra_args: {}
kube_scheduler_environment: []

_kube_scheduler_bundle:
  files:
    - dest: "{{ bin_dir }}/kube-scheduler"
      binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kube-scheduler"
      units: [kube-scheduler.service]
    - dest: /etc/kubernetes/scheduler.conf
      legacy: {dest: /etc/kubernetes/scheduler.kubeconfig}
      src: "{{ kube_scheduler_pki }}/scheduler.kubeconfig"
      when: "{{ kube_scheduler_pki | length > 0 }}"
      mode: "0600"
      secret: true
      keep: true
      units: [kube-scheduler.service]
    - dest: /etc/systemd/system/kube-scheduler.service
      template: kube-scheduler/kube-scheduler.service.j2
      mode: "0600"
      legacy: {mode: "0644"}
      units: [kube-scheduler.service]
  units:
    - name: kube-scheduler.service
