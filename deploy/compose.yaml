# Three nodes on one machine. See docs/guides/compose.md.
name: kvd

x-container: &container
  image: kvd:0.2.0
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  environment:
    KVD_CLUSTER_MEMBERS: n1:7400,n2:7400,n3:7400
    KVD_CLUSTER_SECRET_FILE: /secret/secret

x-node: &node
  <<: *container
  restart: unless-stopped
  mem_limit: 1g
  depends_on:
    secret: {condition: service_completed_successfully}
  healthcheck:
    test: [CMD, kvctl, health]
    interval: 5s
    start_period: 2m

services:
  secret:
    <<: *container
    build: {context: .., dockerfile: deploy/Containerfile}
    command: [kvd, secret, /secret/secret]
    volumes: ["secret:/secret"]
  n1:
    <<: *node
    hostname: n1
    volumes: ["n1:/data", "secret:/secret:ro"]
  n2:
    <<: *node
    hostname: n2
    volumes: ["n2:/data", "secret:/secret:ro"]
  n3:
    <<: *node
    hostname: n3
    volumes: ["n3:/data", "secret:/secret:ro"]
  # Talks to the admin socket in the volume of n1.
  kvctl:
    <<: *container
    profiles: [tools]
    entrypoint: [kvctl]
    volumes: ["n1:/data:ro", "secret:/secret:ro"]
    depends_on:
      n1: {condition: service_healthy}
      n2: {condition: service_started}
      n3: {condition: service_started}

volumes: {secret: {}, n1: {}, n2: {}, n3: {}}
