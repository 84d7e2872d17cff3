# An application behind a virtual address. The file is the same on both hosts: docs/container.md.
services:
  app:
    image: nginx:stable
    restart: always
    ports: ["80:80"]

  raftvip:
    image: localhost/raftvip:VERSION
    restart: always
    # Compose then stops raftvip first, so the address leaves before the application does.
    depends_on: [app]
    stop_grace_period: 60s
    network_mode: host
    cap_drop: [ALL]
    # Add BPF for the eBPF guard if your Docker knows it. Debian 12's refuses it.
    cap_add: [NET_ADMIN, NET_RAW]
    read_only: true
    tmpfs: [/run]
    volumes:
      - ./raftvip:/etc/raftvip:ro
      # The node's identity and votes.
      - raftvip:/var/lib/raftvip

volumes:
  raftvip:
