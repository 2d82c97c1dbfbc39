---
- name: Refuse a control plane that has another installer's files
  ansible.builtin.fail:
    msg: This would replace the files of another installer (masters_from_reference). Use scaler add-master or add-etcd.
  when: masters_from_reference | default(false) | bool
