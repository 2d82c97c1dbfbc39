---
keepalived_interface: eth0
keepalived_peers: >-
  {%- set peers = [] -%}
  {%- for name in groups['loadbalancers'] | default([]) | reject('eq', inventory_hostname) -%}
  {%- set _ = peers.append(hostvars[name].node_ip | default(hostvars[name].ip) | default(hostvars[name].ansible_host)) -%}
  {%- endfor -%}
  {{ peers | sort }}
keepalived_prefix: 32
keepalived_priority: 100
keepalived_python: /usr/bin/python3

_keepalived_wanted: "{{ (vip or '') | length > 0 }}"
_keepalived_bundle:
  files:
    - dest: /usr/local/libexec/scaler-check-api
      template: keepalived/scaler-check-api.py
      mode: "0755"
      when: "{{ _keepalived_wanted }}"
    - dest: /etc/keepalived/keepalived.conf
      template: keepalived/keepalived.conf.j2
      members: peers
      runs_python: true
      when: "{{ _keepalived_wanted }}"
      units: [keepalived.service]
      check: [/usr/sbin/keepalived, --config-test, -f]
  units:
    - name: keepalived.service
      reload: true
      when: "{{ _keepalived_wanted }}"
