# The hosts of the cluster. scaler changes this file when nodes join and leave.
all:
  children:
    masters:
      hosts:
        m1:
          ansible_host: 10.213.0.2
    etcd:
      hosts:
        m1:
          ansible_host: 10.213.0.2
    workers:
      hosts:
        n1:
          ansible_host: 10.213.0.3
        n2:
          ansible_host: 10.213.0.4
    standby:
      hosts: {}
