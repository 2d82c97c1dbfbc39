---
etcd_initial_cluster: "{{ node_name }}=https://{{ node_ip }}:2380"
etcd_initial_cluster_state: new
# A new member has started only when it has the leader's data, which may take long. After this number of seconds, its
# start continues by itself; 0 waits until it has ended.
etcd_start_seconds: 0
etcd_pki: ""
etcd_config: {}
etcd_environment: []
etcd_files: {}

_etcd_path: "etcd/v{{ etcd_version }}/linux-{{ kubernetes_arch }}"
_etcd_secrets: "{{ etcd_pki | length > 0 }}"
_etcd_key: {owner: etcd, group: etcd, mode: "0600", secret: true, keep: true, units: [etcd.service]}
_etcd_bundle:
  users:
    - {name: etcd, home: /var/lib/etcd}
  files: "{{ _etcd_own | rejectattr('dest', 'in', etcd_files) | list + _etcd_given }}"
  units:
    - name: etcd.service
      start_seconds: "{{ etcd_start_seconds }}"
_etcd_own:
  - {dest: "{{ bin_dir }}/etcd", binary: "{{ _etcd_path }}/etcd"}
  - {dest: "{{ bin_dir }}/etcdctl", binary: "{{ _etcd_path }}/etcdctl"}
  # From 3.6 on, only etcdutl can verify a snapshot.
  - {dest: "{{ bin_dir }}/etcdutl", binary: "{{ _etcd_path }}/etcdutl", when: "{{ etcd_version is version('3.6', '>=') }}"}
  - {dest: /etc/etcd/pki/ca.crt, src: "{{ etcd_pki }}/etcd-ca.crt", when: "{{ _etcd_secrets }}"}
  - {dest: /etc/etcd/pki/server.crt, src: "{{ etcd_pki }}/etcd-server.crt", keep: true, when: "{{ _etcd_secrets }}"}
  - "{{ _etcd_key | combine({'dest': '/etc/etcd/pki/server.key', 'src': etcd_pki ~ '/etcd-server.key', 'when': _etcd_secrets}) }}"
  - {dest: /etc/etcd/pki/peer.crt, src: "{{ etcd_pki }}/etcd-peer.crt", keep: true, when: "{{ _etcd_secrets }}"}
  - "{{ _etcd_key | combine({'dest': '/etc/etcd/pki/peer.key', 'src': etcd_pki ~ '/etcd-peer.key', 'when': _etcd_secrets}) }}"
  - dest: /etc/etcd/etcd.conf
    template: etcd/etcd.conf.j2
    mode: "0600"
    legacy: {dest: /etc/etcd/etcd.yaml, template: etcd/etcd.yaml.j2, mode: "0644"}
    # initial-cluster is used only at a member's first start. The file of an existing member is never rewritten, and
    # the member is never restarted for it.
    keep: true
    # Empty while a new member's files are installed: the value comes later, from the response of 'member add'.
    when: "{{ etcd_initial_cluster | length > 0 }}"
  - dest: /etc/systemd/system/etcd.service
    template: etcd/etcd.service.j2
    mode: "0600"
    legacy: {mode: "0644"}
_etcd_given: >-
  {%- set given = [] -%}
  {%- for path, file in etcd_files.items() -%}
  {%- set _ = given.append({'dest': path, 'src': file if file.startswith('/') else inventory_dir ~ '/' ~ file,
  'owner': 'etcd', 'group': 'etcd', 'mode': '0600', 'secret': true}) -%}
  {%- endfor -%}
  {{ given }}
