---
kube_controller_manager_pki: ""
kube_controller_manager_extra_args: {}
kube_controller_manager_environment: []

# The signer takes a file with exactly one certificate. If ca.crt has more, ca-signer.crt has the one of ca.key.
_kube_controller_manager_has_chain: >-
  {{ (lookup('ansible.builtin.file', _kube_controller_manager_ca, errors='ignore') or '').count('BEGIN CERT') > 1 }}
_kube_controller_manager_ca: "{{ kube_controller_manager_pki or pki_dir | default(inventory_dir ~ '/pki') }}/ca.crt"
_kube_controller_manager_bundle:
  files:
    - dest: "{{ bin_dir }}/kube-controller-manager"
      binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kube-controller-manager"
      units: [kube-controller-manager.service]
    - dest: /etc/kubernetes/controller-manager.conf
      legacy: {dest: /etc/kubernetes/controller-manager.kubeconfig}
      src: "{{ kube_controller_manager_pki }}/controller-manager.kubeconfig"
      when: "{{ kube_controller_manager_pki | length > 0 }}"
      mode: "0600"
      secret: true
      keep: true
      units: [kube-controller-manager.service]
    - dest: /etc/kubernetes/pki/ca.key
      src: "{{ kube_controller_manager_pki }}/ca.key"
      when: "{{ kube_controller_manager_pki | length > 0 }}"
      mode: "0600"
      secret: true
      keep: true
      units: [kube-controller-manager.service]
    - dest: /etc/kubernetes/pki/ca-signer.crt
      src: "{{ kube_controller_manager_pki }}/ca-signer.crt"
      when: "{{ kube_controller_manager_pki | length > 0 and _kube_controller_manager_has_chain }}"
      keep: true
      units: [kube-controller-manager.service]
    - dest: /etc/systemd/system/kube-controller-manager.service
      template: kube-controller-manager/kube-controller-manager.service.j2
      mode: "0600"
      legacy: {mode: "0644"}
      units: [kube-controller-manager.service]
  units:
    - name: kube-controller-manager.service
