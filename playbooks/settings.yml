---
# Nothing is restarted here: scaler apply does that, one group of services at a time.
- name: Write some of a host's files with new settings
  hosts: masters:etcd:loadbalancers:workers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Write the files that scaler has rendered
      scaler_bundle:
        receipt: "{{ scaler_receipt | default('/var/lib/scaler/worker.json') }}"
        files: "{{ scaler_files | default([]) }}"
        units: "{{ scaler_units | default([]) }}"
        store: "{{ scaler_store | default('/nonexistent') }}"
