---
nginx_modules: "{{ _operating_systems[operating_system].nginx_modules }}"
nginx_user: "{{ _operating_systems[operating_system].nginx_user }}"
nginx_worker_connections: 4096

_nginx_wanted: "{{ loadbalancer == 'nginx' }}"
_nginx_bundle:
  files:
    - dest: /etc/nginx/nginx.conf
      template: nginx/nginx.conf.j2
      members: backends
      when: "{{ _nginx_wanted }}"
      units: [nginx.service]
      check: [/usr/sbin/nginx, -t, -q, -c]
  units:
    - name: nginx.service
      reload: true
      when: "{{ _nginx_wanted }}"
