---
# containerd from a tarball as the kubelet's runtime.
files:
  /etc/containerd/certs.d/scaler.local/hosts.toml:
    text: |
      server = "http://scaler.local:5000"

      [host."http://scaler.local:5000"]
  /etc/containerd/config.toml:
    text: |
      {% if has_containerd_2 %}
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
      {% else %}
      version = 2

      [plugins.'io.containerd.grpc.v1.cri']
        sandbox_image = '{{ pause_image }}'
        restrict_oom_score_adj = true

        [plugins.'io.containerd.grpc.v1.cri'.registry]
          config_path = '/etc/containerd/certs.d'

        [plugins.'io.containerd.grpc.v1.cri'.cni]
          bin_dir = '{{ directory_of("bridge") }}'
          conf_dir = '/etc/cni/net.d'
      {% endif %}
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
