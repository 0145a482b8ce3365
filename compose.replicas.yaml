# Three replicas under three controllers, with the settings that lose nothing:
#
#   docker compose -f compose.replicas.yaml up
#   docker compose -f compose.replicas.yaml kill broker-1     # if that is the master, another takes over
#
# Clients of both protocols on this machine connect to localhost:8081. For clients in other containers set
# GANTRY_ADVERTISE=proxy.
name: gantry-replicas

x-server: &server
  image: gantry-replicas
  pull_policy: never
  restart: on-failure
  stop_grace_period: 2m
  depends_on:
    configure: { condition: service_completed_successfully }
  environment:
    NAMESRV_ADDR: namesrv-1:9876;namesrv-2:9876;namesrv-3:9876
    # "configure" writes the files anew, so the brokers keep changed settings in their volumes.
    GANTRY_CONFIG_TEMPORARY: "true"

services:
  # This writes the files of all servers, and ends. The image's user may write to a volume at /data.
  configure:
    build: .
    image: gantry-replicas
    pull_policy: build
    command:
      - cluster
      - init
      - --hosts=broker-1,broker-2,broker-3
      - --controllers=namesrv-1,namesrv-2,namesrv-3
      - --out=/data
      - --force
      - --store=/data
      - --listen=0.0.0.0
      - --metrics-port=5557
      - --set=remotingAccessAddr=${GANTRY_ADVERTISE:-localhost}
    volumes: [conf:/data]
    healthcheck: { disable: true }
  namesrv-1:
    <<: *server
    command: [namesrv, -c, /etc/gantry/namesrv-1/namesrv.conf]
    volumes: [conf:/etc/gantry, namesrv-1:/data]
  namesrv-2:
    <<: *server
    command: [namesrv, -c, /etc/gantry/namesrv-2/namesrv.conf]
    volumes: [conf:/etc/gantry, namesrv-2:/data]
  namesrv-3:
    <<: *server
    command: [namesrv, -c, /etc/gantry/namesrv-3/namesrv.conf]
    volumes: [conf:/etc/gantry, namesrv-3:/data]
  broker-1:
    <<: *server
    command: [broker, -c, /etc/gantry/broker-1/broker.conf, --host, 0.0.0.0, --dashboard-port, "8082"]
    ports: ["127.0.0.1:8082:8082"]
    volumes: [conf:/etc/gantry, broker-1:/data]
  broker-2:
    <<: *server
    command: [broker, -c, /etc/gantry/broker-2/broker.conf, --host, 0.0.0.0, --dashboard-port, "8083"]
    ports: ["127.0.0.1:8083:8083"]
    volumes: [conf:/etc/gantry, broker-2:/data]
  broker-3:
    <<: *server
    command: [broker, -c, /etc/gantry/broker-3/broker.conf, --host, 0.0.0.0, --dashboard-port, "8084"]
    ports: ["127.0.0.1:8084:8084"]
    volumes: [conf:/etc/gantry, broker-3:/data]
  proxy:
    <<: *server
    command: [proxy, -c, /etc/gantry/broker-1/rmq-proxy.json, --host, 0.0.0.0]
    ports: ["127.0.0.1:8081:8081"]
    volumes: [conf:/etc/gantry]

volumes:
  conf:
  namesrv-1:
  namesrv-2:
  namesrv-3:
  broker-1:
  broker-2:
  broker-3:
