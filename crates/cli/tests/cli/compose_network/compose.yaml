# Each service runs the function of `services.py` that its command names.
x-python: &python
  image: IMAGE
  entrypoint: [/usr/bin/python3, -uS, /services.py]
  command: serve
  volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "./services.py:/services.py:ro", "shared:/shared"]
  stop_signal: SIGKILL
  dns: 127.0.0.1
services:
  probe:
    <<: *python
    command: probe
    user: "70:71"
    hostname: own
    domainname: shop.test
    dns: 10.213.1.10
    dns_search: .
    dns_opt: ["timeout:2"]
    links: ["peer:linked"]
    extra_hosts: ["listed:10.213.1.99", "machine:host-gateway"]
    networks: { front: { ipv4_address: 10.213.1.20 }, back: { ipv4_address: 10.213.2.20 } }
    depends_on: [peer, replica, stranger]
  peer:
    <<: *python
    command: serve_all
    container_name: Named
    hostname: peer-host
    networks:
      front: { ipv4_address: 10.213.1.10, aliases: [dotted.alias] }
      back: { ipv4_address: 10.213.2.10, aliases: [behind] }
  replica: { <<: *python, networks: [back], deploy: { replicas: 2 } }
  stranger: { <<: *python, mac_address: "02:00:00:00:00:07", networks: { apart: { ipv4_address: 10.213.3.10 } } }
  sidecar: { <<: *python, command: show_routes, network_mode: "service:stranger", dns: [] }
  alone: { <<: *python, command: show_routes, network_mode: none }
networks:
  front: { name: outer, ipam: { config: [{ subnet: 10.213.1.0/24, gateway: 10.213.1.254 }] } }
  back: { name: inner, internal: true, ipam: { config: [{ subnet: 10.213.2.0/25, aux_addresses: { kept: 10.213.2.2 } }] } }
  apart: { ipam: { config: [{ subnet: 10.213.3.0/24, ip_range: 10.213.3.128/25 }] } }
volumes: { shared: { driver_opts: { type: tmpfs, device: tmpfs } } }
