---
host_accept_ra: []
host_modules: [overlay, br_netfilter, nf_conntrack]
host_sysctls: []
worker_files: {}

_host_bundle:
  files: "{{ _host_own + _host_further_files }}"
  units: "{{ _host_own_units + _host_further_units }}"
_host_own:
  - dest: /etc/modules-load.d/kubernetes.conf
    template: host/modules.conf.j2
    when: "{{ host_modules | length > 0 }}"
    units: [systemd-modules-load.service]
  - dest: /etc/sysctl.d/90-kubernetes.conf
    template: host/90-kubernetes.conf.j2
    units: [systemd-sysctl.service]
_host_own_units:
  - name: systemd-modules-load.service
    when: "{{ host_modules | length > 0 or 'systemd-modules-load.service' in _host_restarted }}"
    enabled: false
  - name: systemd-sysctl.service
    enabled: false
# Any of these files may have a password.
_host_further_files: >-
  {%- set placed = [] -%}
  {%- for path, entry in worker_files.items() if entry -%}
  {%- set file = {'src': entry} if entry is string else entry -%}
  {%- set _ = placed.append({'dest': path,
  'src': file.src if file.src.startswith('/') else inventory_dir ~ '/' ~ file.src,
  'mode': file.get('mode', '0600'), 'secret': true, 'units': file.get('units', [])}) -%}
  {%- endfor -%}
  {{ placed }}
_host_restarted: "{{ _host_further_files | sum(attribute='units', start=[]) }}"
_host_further_units: >-
  {%- set units = [] -%}
  {%- for name in _host_restarted | sort | unique if name not in _host_declared_units -%}
  {%- set _ = units.append({'name': name, 'enabled': false, 'foreign': true}) -%}
  {%- endfor -%}
  {{ units }}
# The worker's roles start these units in their own order.
_host_declared_units:
  - systemd-modules-load.service
  - systemd-sysctl.service
  - containerd.service
  - scaler-images.service
  - pod-routes.service
  - pod-bird.service
  - kube-lb.service
  - kubelet.service
  - kube-proxy.service
