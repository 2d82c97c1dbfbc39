---
# Docker as from a tarball, for the kubelet's dockershim. dockerd starts the containerd of the hosts' image by itself.
files:
  # Docker's data is below /var/lib/containerd, which is on the host's disk: overlayfs does not work on overlayfs.
  /etc/docker/daemon.json:
    text: |
      {
        "data-root": "/var/lib/containerd/docker",
        "exec-opts": ["native.cgroupdriver=cgroupfs"],
        "insecure-registries": ["scaler.local"],
        "default-runtime": "restricted",
        "runtimes": {"restricted": {"path": "/bin/sh", "runtimeArgs": ["/etc/docker/restricted-runc"]}}
      }
  # A host that is a container may not lower OOM scores, and Docker has nothing like restrict_oom_score_adj.
  /etc/docker/restricted-runc:
    text: |
      for word; do
          [ "$previous" = --bundle ] && sed -i 's/"oomScoreAdj":-[0-9]*/"oomScoreAdj":0/' "$word/config.json"
          previous=$word
      done
      exec runc "$@"
  # The service does not name this socket, and no package has created its group.
  /usr/lib/systemd/system/docker.socket:
    text: |
      [Socket]
      ListenStream=/run/docker.sock
      SocketMode=0660
      SocketGroup=docker

      [Install]
      WantedBy=sockets.target
  # Docker has mirrors only for Docker Hub, so it reaches the port of the lab's registry as a proxy.
  /usr/lib/systemd/system/docker.service:
    text: |
      [Unit]
      Description=Docker
      After=network.target

      [Service]
      Environment=HTTP_PROXY=http://scaler.local:5000
      ExecStart={{ directory_of('dockerd') }}/dockerd -H fd://
      Type=notify
      Delegate=yes
      KillMode=process
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target
