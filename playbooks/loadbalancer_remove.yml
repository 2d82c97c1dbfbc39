---
- name: Reset the load balancer
  hosts: loadbalancers:standby
  gather_facts: false
  tasks:
    - name: Load the cluster's variables
      ansible.builtin.import_role:
        name: cluster
        tasks_from: declare
    - name: Reset the load balancer
      scaler_bundle:
        state: absent
        claim: "{{ scaler_claim | default({}) }}"
        receipt: /var/lib/scaler/loadbalancer.json
        pods: false
        # systemd deletes this directory with scaler's HAProxy, and Debian's own configuration needs it.
        before: [[systemd-tmpfiles, --create, --prefix=/run/haproxy]]
