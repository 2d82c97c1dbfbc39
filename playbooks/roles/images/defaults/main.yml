---
images: []
images_ctr: "{{ _operating_systems[operating_system].ctr if runtime_source == 'distribution' else bin_dir ~ '/ctr' }}"

_images_files: >-
  {%- set placed = [] -%}
  {%- for image in images -%}
  {%- set _ = placed.append({'dest': '/var/lib/scaler/images/' ~ image | replace('/', '_'), 'mode': '0644',
  'binary': image | regex_replace('/linux-[a-z0-9]+/', '/linux-' ~ kubernetes_arch ~ '/'), 'units': ['scaler-images.service']}) -%}
  {%- endfor -%}
  {{ placed }}
_images_bundle:
  files: "{{ _images_files + [_images_unit] }}"
  units:
    - name: scaler-images.service
      when: "{{ images | length > 0 }}"
_images_unit:
  dest: /etc/systemd/system/scaler-images.service
  template: images/scaler-images.service.j2
  when: "{{ images | length > 0 }}"
  units: [scaler-images.service]
