name: rumeur

x-node: &node
  build: { context: .., dockerfile: deploy/Dockerfile }
  restart: unless-stopped

x-common: &common # Security is off in this example: any client that reaches a port can read and write.
  RUMEUR_SECURITY_MODE: 'off'
  RUMEUR_BUCKETS: '{"default":{"policy":"leader","forward":false,"consistency":"stale"}}'
  # These variables are passed through from the shell, if they are set there.
  HEARTBEAT_MS:
  ELECTION_TIMEOUT_MS:

services:
  node1:
    <<: *node
    environment:
      <<: *common
      NODE_ID: node1
      PORT: 4001
      RUMEUR_ADVERTISE: node1:4001
      PEERS: node2:4002,node3:4003
    ports: ['127.0.0.1:4001:4001']
    volumes: ['node1:/data']

  node2:
    <<: *node
    environment:
      <<: *common
      NODE_ID: node2
      PORT: 4002
      RUMEUR_ADVERTISE: node2:4002
      PEERS: node1:4001,node3:4003
    ports: ['127.0.0.1:4002:4002']
    volumes: ['node2:/data']

  node3:
    <<: *node
    environment:
      <<: *common
      NODE_ID: node3
      PORT: 4003
      RUMEUR_ADVERTISE: node3:4003
      PEERS: node1:4001,node2:4002
    ports: ['127.0.0.1:4003:4003']
    volumes: ['node3:/data']

volumes:
  node1:
  node2:
  node3:
