---
argument_specs:
  main:
    short_description: Distribute the pods' routes over BGP
    options: {}
