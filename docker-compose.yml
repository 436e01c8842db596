# Three nodes on one machine, to try the image out: docker compose up. In production every node has a machine of its own.
#
# All three have the same flags, and start in any order. A node that loses its volume joins the others again.
x-node: &node
  image: raftoral
  pull_policy: never
  command:
    - --address=0.0.0.0:5001
    - --client-address=0.0.0.0:7233
    - --data-dir=/data
    - --bootstrap-expect=3
    - --peers=node1:5001,node2:5001,node3:5001
    - --http-host=raftoral
  # Workers in this network connect to raftoral:7233, which stands for all nodes: docs/operating/deploying.md#failover.
  networks: {default: {aliases: [raftoral]}}
  restart: unless-stopped
  # Longer than the node's own grace, so that leadership is handed over and calls under way finish.
  stop_grace_period: 15s
  healthcheck:
    test: ["CMD", "raftoral", "cluster", "status", "--address", "127.0.0.1:5001", "--timeout", "3"]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 30s

services:
  node1:
    <<: *node
    # For all three: services that build one tag at once may collide.
    build: .
    hostname: node1
    # These nodes have no TLS and no access file, so only this machine may reach them.
    ports: ["127.0.0.1:5001:5001", "127.0.0.1:7233:7233"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    hostname: node2
    volumes: ["node2:/data"]
  node3:
    <<: *node
    hostname: node3
    volumes: ["node3:/data"]

volumes:
  node1:
  node2:
  node3:
