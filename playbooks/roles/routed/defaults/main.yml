---
cni_masquerade_except: []
node_pod_cidr: ""
pod_routes_python: /usr/bin/python3

_routed_wanted: "{{ cni == 'routed' }}"
_routed_bundle:
  files:
    - dest: /etc/cni/net.d/10-routed.conflist
      template: routed/10-routed.conflist.j2
      when: "{{ _routed_wanted and node_pod_cidr | length > 0 }}"
    - dest: "{{ bin_dir }}/pod-routes"
      template: routed/pod-routes.py
      mode: "0755"
      when: "{{ _routed_wanted }}"
      units: [pod-routes.service]
    - dest: /etc/systemd/system/pod-routes.service
      template: routed/pod-routes.service.j2
      runs_python: true
      when: "{{ _routed_wanted }}"
      units: [pod-routes.service]
    - dest: /etc/systemd/networkd.conf.d/90-pod-routes.conf
      template: routed/networkd.conf.j2
      when: "{{ _routed_wanted }}"
  units:
    - name: pod-routes.service
      when: "{{ _routed_wanted }}"
