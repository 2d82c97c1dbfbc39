---
# The hosts of a cluster. Copy this directory to inventories/<cluster>, then: scaler … --cluster <cluster>
#
# The name of a host is the name of its Node: letters, digits, '-' and '.', at most 63 characters.
# No two hosts have the same address. Keep the shape all → children → group → hosts: scaler writes to this file.
#
# group_vars/all.yml explains the variables. Those of a host's connection (ansible_* and ssh_jump*) and of its
# components, like kubelet_config, may differ by host: a value beside a host's name applies to that host only. Variables
# of the whole cluster, like versions and networks, belong in group_vars/all.yml.
all:
  children:
    # Hosts of API server, controller manager and scheduler. At least one; scaler init takes exactly one, and
    # scaler add-master writes further ones here.
    masters:
      hosts:
        m1:
          ansible_host: 192.0.2.11
    # Members of etcd. For scaler init one host: the one in masters (then each new master gets an etcd member too), or
    # another one (then etcd runs on its own hosts, and scaler add-etcd adds members).
    etcd:
      hosts:
        m1:
    # Hosts with HAProxy or nginx (see 'loadbalancer') in front of the API servers, and with Keepalived if 'vip' is set.
    # The programs themselves must be installed there. May be empty: api_endpoint is then a master's own address and
    # port 6443, or a load balancer that scaler does not manage. In a running cluster, change the group with
    # scaler set-endpoint, add-loadbalancer and remove-loadbalancer.
    loadbalancers:
      hosts:
        lb1:
          ansible_host: 192.0.2.10
    # Nodes of the cluster. As its last step, scaler add-node writes the hosts that joined here.
    workers:
      hosts:
        w1:
          ansible_host: 192.0.2.21
    # Hosts that may become workers, masters or members of etcd: scaler add-node w2 w3 takes them from here and moves them
    # to workers; add-master and add-etcd do likewise. scaler scale --workers 3 picks them itself.
    standby:
      hosts:
        w2:
          ansible_host: 192.0.2.22
        w3:
          ansible_host: w3.mgmt.example.com
          node_ip: 192.0.2.23
          # Connection variables of this host, where they differ from the other hosts.
          ansible_user: ops
          ansible_port: 2222
          failure_domain: rack-2
