---
haproxy_maxconn: 20000

_haproxy_wanted: "{{ loadbalancer == 'haproxy' }}"
_haproxy_bundle:
  files:
    - dest: /etc/haproxy/haproxy.cfg
      template: haproxy/haproxy.cfg.j2
      members: backends
      when: "{{ _haproxy_wanted }}"
      units: [haproxy.service]
      check: [/usr/sbin/haproxy, -c, -f]
    # The admin socket's directory, which only Debian's package makes.
    - dest: /etc/systemd/system/haproxy.service.d/scaler.conf
      content: "[Service]\nRuntimeDirectory=haproxy\n"
      when: "{{ _haproxy_wanted }}"
  units:
    - name: haproxy.service
      reload: true
      when: "{{ _haproxy_wanted }}"
