---
kube_apiserver_anonymous_auth: true
kube_apiserver_etcd_servers: ["https://{{ node_ip }}:2379"]
kube_apiserver_issuer: "https://kubernetes.default.svc.{{ cluster_domain }}"
kube_apiserver_pki: ""
kube_apiserver_extra_args: {}
kube_apiserver_files: {}
kube_apiserver_environment: []

_kube_apiserver_secrets: "{{ kube_apiserver_pki | length > 0 }}"
_kube_apiserver_pki_files:
  - {name: ca.crt, mode: "0644"}
  - {name: etcd-ca.crt, mode: "0644"}
  - {name: etcd-client.crt, mode: "0644"}
  - {name: etcd-client.key, mode: "0600"}
  - {name: front-proxy-ca.crt, mode: "0644"}
  - {name: front-proxy-client.crt, mode: "0644"}
  - {name: front-proxy-client.key, mode: "0600"}
  - {name: apiserver.crt, mode: "0644"}
  - {name: apiserver.key, mode: "0600"}
  - {name: apiserver-kubelet-client.crt, mode: "0644"}
  - {name: apiserver-kubelet-client.key, mode: "0600"}
  - {name: sa.pub, mode: "0644"}
  - {name: sa.key, mode: "0600"}
_kube_apiserver_bundle:
  files: >-
    {{ _kube_apiserver_own | rejectattr('dest', 'in', kube_apiserver_files) | list
    + [_kube_apiserver_lists] + _kube_apiserver_placed }}
  units:
    - name: kube-apiserver.service
# A separate file, so that a change of the etcd members changes nothing else on an existing master.
_kube_apiserver_lists:
  dest: /etc/kubernetes/kube-apiserver.env
  template: kube-apiserver/kube-apiserver.env.j2
  members: etcd_servers
  units: [kube-apiserver.service]
_kube_apiserver_own:
  - dest: "{{ bin_dir }}/kube-apiserver"
    binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kube-apiserver"
    units: [kube-apiserver.service]
  - dest: "{{ bin_dir }}/kubectl"
    binary: "kubernetes/v{{ kubernetes_version }}/linux-{{ kubernetes_arch }}/kubectl"
  - dest: /etc/kubernetes/encryption.yaml
    src: "{{ kube_apiserver_pki }}/encryption.yaml"
    when: "{{ _kube_apiserver_secrets }}"
    mode: "0600"
    secret: true
    units: [kube-apiserver.service]
  - dest: /etc/kubernetes/audit-policy.yaml
    template: kube-apiserver/audit-policy.yaml.j2
    mode: "0600"
    units: [kube-apiserver.service]
  - dest: /etc/systemd/system/kube-apiserver.service
    template: kube-apiserver/kube-apiserver.service.j2
    mode: "0600"
    legacy: {mode: "0644"}
    units: [kube-apiserver.service]
_kube_apiserver_placed: >-
  {%- set placed = [] -%}
  {%- for file in _kube_apiserver_pki_files
  if _kube_apiserver_secrets and '/etc/kubernetes/pki/' ~ file.name not in kube_apiserver_files -%}
  {%- set _ = placed.append({'dest': '/etc/kubernetes/pki/' ~ file.name, 'src': kube_apiserver_pki ~ '/' ~ file.name,
  'mode': file.mode, 'keep': true, 'secret': file.name.endswith('.key'), 'units': ['kube-apiserver.service']}) -%}
  {%- endfor -%}
  {%- for path, file in kube_apiserver_files.items() -%}
  {%- set _ = placed.append({'dest': path, 'src': file if file.startswith('/') else inventory_dir ~ '/' ~ file,
  'mode': '0600', 'secret': true, 'units': ['kube-apiserver.service']}) -%}
  {%- endfor -%}
  {{ placed }}
