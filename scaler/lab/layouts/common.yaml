---
# Part of every layout: a private registry over http on the first master, which only /etc/hosts knows.
files:
  /etc/hosts:
    hosts: all
    text: |
      127.0.0.1 localhost
      {{ masters[0].address }} scaler.local
      {% for each in hosts %}
      {{ each.address }} {{ each.name }}
      {% endfor %}
  /etc/sysctl.d/95-k8s.conf:
    text: |
      net.ipv4.ip_forward = 1
      net.ipv4.tcp_keepalive_time = 600
      {% if dual_stack %}
      net.ipv6.conf.all.forwarding = 1
      {% endif %}

  /etc/registry.conf:
    hosts: masters
    text: |
      user root;
      daemon off;
      pid /run/registry.pid;
      events {}
      http {
          access_log off;
          server {
              listen 5000;
              root /srv/shared/registry;
              location ~ /manifests/ { default_type application/vnd.oci.image.manifest.v1+json; }
          }
      }
  /etc/systemd/system/registry.service:
    hosts: masters
    text: |
      [Service]
      ExecStart=/usr/sbin/nginx -c /etc/registry.conf

      [Install]
      WantedBy=multi-user.target
