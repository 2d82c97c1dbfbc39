---
containerd_restrict_oom_score_adj: false
containerd_static: false
containerd_proxy: ""
containerd_no_proxy: []
containerd_config: {}
registries: {}
registry_mirrors: {}

_containerd_from_store: "{{ runtime_source == 'store' }}"
_containerd_path: "containerd{{ '-static' if containerd_static else '' }}/v{{ containerd_version | default('') }}/linux-{{ kubernetes_arch }}"
_containerd_bundle:
  files: "{{ _containerd_own + _containerd_cas + _containerd_mirrors }}"
  units:
    - name: containerd.service
_containerd_own:
  - dest: "{{ bin_dir }}/containerd"
    binary: "{{ _containerd_path }}/containerd"
    when: "{{ _containerd_from_store }}"
    units: [containerd.service]
  - dest: "{{ bin_dir }}/containerd-shim-runc-v2"
    binary: "{{ _containerd_path }}/containerd-shim-runc-v2"
    when: "{{ _containerd_from_store }}"
  - dest: "{{ bin_dir }}/ctr"
    binary: "{{ _containerd_path }}/ctr"
    when: "{{ _containerd_from_store }}"
  - dest: "{{ bin_dir }}/runc"
    binary: "runc/v{{ runc_version | default('') }}/linux-{{ kubernetes_arch }}/runc"
    when: "{{ _containerd_from_store }}"
  - dest: /etc/systemd/system/containerd.service
    template: containerd/containerd.service.j2
    when: "{{ _containerd_from_store }}"
    units: [containerd.service]
  - dest: /etc/containerd/registry-passwords.toml
    template: containerd/registry-passwords.toml.j2
    when: "{{ registries.values() | select | map(attribute='username', default='') | select | list | length > 0 }}"
    mode: "0600"
    secret: true
    units: [containerd.service]
  - dest: /etc/containerd/config.toml
    template: containerd/config.toml.j2
    units: [containerd.service]
  # Not Environment= in the unit, which systemctl shows to every user.
  - dest: /etc/containerd/proxy.env
    template: containerd/proxy.env.j2
    when: "{{ containerd_proxy | length > 0 }}"
    mode: "0600"
    secret: true
    units: [containerd.service]
  - dest: /etc/systemd/system/containerd.service.d/scaler-proxy.conf
    content: "[Service]\nEnvironmentFile=/etc/containerd/proxy.env\n"
    when: "{{ containerd_proxy | length > 0 }}"
    units: [containerd.service]
# containerd uses the ca.crt of a registry that has no hosts.toml. scaler passes the checked certificates as pem.
_containerd_cas: >-
  {%- set placed = [] -%}
  {%- for registry, access in registries.items() if access and access.get('ca') -%}
  {%- set dest = '/etc/containerd/certs.d/' ~ registry ~ '/ca.crt' -%}
  {%- if 'pem' in access -%}
  {%- set _ = placed.append({'dest': dest, 'content': access.pem}) -%}
  {%- else -%}
  {%- set _ = placed.append({'dest': dest,
  'src': access.ca if access.ca.startswith('/') else inventory_dir ~ '/' ~ access.ca}) -%}
  {%- endif -%}
  {%- endfor -%}
  {{ placed }}
# containerd reads these at each pull. It tries the mirrors in order, and then the registry itself.
_containerd_mirrors: |-
  {%- set placed = [] -%}
  {%- for registry, mirrors in registry_mirrors.items() -%}
  {%- set text -%}
  # Written by scaler.
  {% if (registries.get(registry) or {}).get('ca') %}
  ca = "/etc/containerd/certs.d/{{ registry }}/ca.crt"
  {% endif %}
  {% for url in (mirrors.split(',') | map('trim') if mirrors is string else mirrors) %}
  [host.{{ url.rstrip('/') | to_json }}]
    capabilities = ["pull", "resolve"]
    override_path = {{ ('/v2/' in url) | lower }}
  {% set server = url.split('/')[2] %}
  {% if (registries.get(server) or {}).get('ca') %}
    ca = "/etc/containerd/certs.d/{{ server }}/ca.crt"
  {% endif %}
  {% endfor %}
  {%- endset -%}
  {%- set _ = placed.append({'dest': '/etc/containerd/certs.d/' ~ registry ~ '/hosts.toml', 'content': text}) -%}
  {%- endfor -%}
  {{ placed }}
