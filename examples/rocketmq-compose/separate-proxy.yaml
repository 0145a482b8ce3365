# The shape of RocketMQ's guide for Docker Compose, with a volume for the store. The broker advertises the address of
# its container. First: docker build --target rocketmq -t gantry:rocketmq .
services:
  namesrv:
    image: gantry:rocketmq
    ports: ["127.0.0.1:9876:9876"]
    command: sh mqnamesrv
  broker:
    image: gantry:rocketmq
    environment:
      - NAMESRV_ADDR=namesrv:9876
    volumes:
      - ${STORE:-store}:/home/rocketmq/store
    depends_on: [namesrv]
    command: sh mqbroker
  proxy:
    image: gantry:rocketmq
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8081:8081"]
    environment:
      - NAMESRV_ADDR=namesrv:9876
    depends_on: [broker, namesrv]
    restart: on-failure
    command: sh mqproxy
volumes:
  store:
