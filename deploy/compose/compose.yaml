# Three replicas on one machine, each in a container with its own address and volume. They use TLS, and clients
# need a token. From the root of the repository:
#
#   deploy/certificates.sh deploy/compose/secrets replica,kvd1,kvd2,kvd3,localhost,127.0.0.1
#   chmod a+r deploy/compose/secrets/*
#   KVD_FORBID_FOUNDING=false docker compose -f deploy/compose/compose.yaml up --build --detach   # the first time only
#   docker compose -f deploy/compose/compose.yaml up --detach   # from now on an empty volume is refused
#   docker compose -f deploy/compose/compose.yaml exec kvd1 /kvctl put ship Fram
#
# The chmod is needed because kvd does not run as root, and the files keep their permissions in the container. Other
# users of this machine still cannot read them, because the directory is private.
name: kvd

x-replica: &replica
  image: kvd
  pull_policy: never # kvd1 builds it
  environment:
    KVD_MEMBER: 1=kvd1:7000,kvd1:8000 2=kvd2:7000,kvd2:8000 3=kvd3:7000,kvd3:8000
    KVD_FORBID_FOUNDING: ${KVD_FORBID_FOUNDING:-true}
    KVD_TLS_CERT: /run/secrets/replica.crt
    KVD_TLS_KEY: /run/secrets/replica.key
    KVD_TLS_CA: /run/secrets/ca.crt
    KVD_TOKEN_FILE: /run/secrets/token
    KVCTL_TLS_CA: /run/secrets/ca.crt
    KVCTL_TOKEN_FILE: /run/secrets/token
  secrets: [replica.crt, replica.key, ca.crt, token]
  restart: unless-stopped
  stop_grace_period: 20s # to transfer leadership and drain in-flight requests
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# The ports are published on localhost only. They are the default addresses of kvctl.
services:
  kvd1:
    <<: *replica
    build: # only here: parallel builds of one tag collide
      context: ../..
      dockerfile: deploy/compose/Dockerfile
    command: [start, --id, "1"]
    volumes: ["data1:/data"]
    ports: ["127.0.0.1:8001:8000"]
  kvd2:
    <<: *replica
    command: [start, --id, "2"]
    volumes: ["data2:/data"]
    ports: ["127.0.0.1:8002:8000"]
  kvd3:
    <<: *replica
    command: [start, --id, "3"]
    volumes: ["data3:/data"]
    ports: ["127.0.0.1:8003:8000"]

# A volume belongs to one replica permanently. A replica that returns without its data has lost its votes, and
# refuses to start.
volumes:
  data1:
  data2:
  data3:

secrets:
  replica.crt:
    file: secrets/replica.crt
  replica.key:
    file: secrets/replica.key
  ca.crt:
    file: secrets/ca.crt
  token:
    file: secrets/token
