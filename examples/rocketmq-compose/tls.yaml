# Options of the JVM require TLS. CERTS names a folder with server.key and server.pem, which uid 3000 can read.
# First: docker build --target rocketmq -t gantry:rocketmq .
x-server: &server
  image: gantry:rocketmq
  environment:
    JAVA_OPT_EXT: >-
      -Xmx512m -Drocketmq.namesrv.addr=namesrv:9876
      -Dtls.enable=true -Dtls.server.mode=enforcing -Dtls.test.mode.enable=false
      -Dtls.server.keyPath=/certs/server.key -Dtls.server.certPath=/certs/server.pem
services:
  namesrv:
    <<: *server
    ports: ["127.0.0.1:9876:9876"]
    volumes:
      - ${CERTS:?}:/certs:ro
    command: sh mqnamesrv
  broker:
    <<: *server
    ports: ["127.0.0.1:10911:10911", "127.0.0.1:8080:8080", "127.0.0.1:8081:8081"]
    volumes:
      - ./broker.conf:/home/rocketmq/rocketmq-5.3.2/conf/broker.conf
      - ${CERTS:?}:/certs:ro
      - ${STORE:-store}:/home/rocketmq/store
    depends_on: [namesrv]
    command: sh mqbroker --enable-proxy -c ../conf/broker.conf
volumes:
  store:
