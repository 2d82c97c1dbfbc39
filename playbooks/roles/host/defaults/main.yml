---
host_accept_ra: []
host_modules: [overlay, br_netfilter, nf_conntrack]
host_sysctls: []

_host_bundle:
  files:
    - dest: /etc/modules-load.d/kubernetes.conf
      template: host/modules.conf.j2
      when: "{{ host_modules | length > 0 }}"
      units: [systemd-modules-load.service]
    - dest: /etc/sysctl.d/90-kubernetes.conf
      template: host/90-kubernetes.conf.j2
      units: [systemd-sysctl.service]
  units:
    - name: systemd-modules-load.service
      when: "{{ host_modules | length > 0 }}"
      enabled: false
    - name: systemd-sysctl.service
      enabled: false
