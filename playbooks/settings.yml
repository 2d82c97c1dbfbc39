---
# Nothing is restarted here: scaler apply or scaler upgrade does that, one group of services at a time.
- name: Write some of a host's files, or bring its new binaries to its cache
  hosts: masters:etcd:loadbalancers:workers
  gather_facts: false
  any_errors_fatal: false
  tasks:
    - name: Write the files that scaler has rendered
      scaler_bundle:
        state: "{{ scaler_state | default('present') }}"
        sent_ahead: "{{ scaler_sending is defined }}"
        receipt: "{{ scaler_receipt | default('/var/lib/scaler/worker.json') }}"
        files: "{{ scaler_files | default([]) }}"
        units: "{{ scaler_units | default([]) }}"
        store: "{{ scaler_store | default('/nonexistent') }}"
