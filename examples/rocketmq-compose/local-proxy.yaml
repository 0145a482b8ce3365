# The shape of RocketMQ's guide for Docker: the proxy runs in the broker's process.
# First: docker build --target rocketmq -t gantry:rocketmq .
services:
  namesrv:
    image: gantry:rocketmq
    ports: ["127.0.0.1:9876:9876"]
    command: sh mqnamesrv
  broker:
    image: gantry:rocketmq
    ports: ["127.0.0.1:10911:10911", "127.0.0.1:8080:8080", "127.0.0.1:8081:8081"]
    environment:
      - NAMESRV_ADDR=namesrv:9876
    volumes:
      - ./broker.conf:/home/rocketmq/rocketmq-5.3.2/conf/broker.conf
      - ${STORE:-store}:/home/rocketmq/store
    depends_on: [namesrv]
    healthcheck:
      test: grep -q 'boot success' /home/rocketmq/logs/rocketmqlogs/proxy.log
      interval: 2s
      start_period: 10m
    command: sh mqbroker --enable-proxy -c /home/rocketmq/rocketmq-5.3.2/conf/broker.conf
volumes:
  store:
