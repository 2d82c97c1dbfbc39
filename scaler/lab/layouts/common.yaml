---
# Files of every layout: a private registry over http on the first master, which only /etc/hosts knows, and a pod
# network without a DaemonSet.
/etc/hosts:
  hosts: all
  text: |
    127.0.0.1 localhost
    {{ masters[0].address }} scaler.local
    {% for each in hosts %}
    {{ each.address }} {{ each.name }}
    {% endfor %}
/etc/containerd/certs.d/scaler.local/hosts.toml:
  text: |
    server = "http://scaler.local:5000"
/etc/sysctl.d/95-k8s.conf:
  text: |
    net.ipv4.ip_forward = 1
    net.ipv4.tcp_keepalive_time = 600
/etc/cni/net.d/10-default.conflist: {text: "{{ bridge }}"}
/etc/systemd/system/node-routes.service: {text: "{{ routes }}"}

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

/etc/containerd/config.toml:
  text: |
    version = 3

    [plugins.'io.containerd.cri.v1.images'.pinned_images]
      sandbox = '{{ pause_image }}'

    [plugins.'io.containerd.cri.v1.images'.registry]
      config_path = '/etc/containerd/certs.d'

    [plugins.'io.containerd.cri.v1.runtime']
      restrict_oom_score_adj = true

      [plugins.'io.containerd.cri.v1.runtime'.cni]
        bin_dirs = ['{{ directory_of("bridge") }}']
        conf_dir = '/etc/cni/net.d'
/etc/systemd/system/containerd.service:
  text: |
    [Unit]
    Description=containerd
    After=network.target

    [Service]
    Environment="PATH={{ directory_of('containerd') }}:/bin:/sbin:/usr/bin:/usr/sbin"
    ExecStart={{ directory_of('containerd') }}/containerd
    Type=notify
    Delegate=yes
    KillMode=process
    Restart=always
    RestartSec=3

    [Install]
    WantedBy=multi-user.target
