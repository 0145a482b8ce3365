# `docker compose up`: clients on this machine connect to localhost:9876. For clients in other containers set GANTRY_ADVERTISE=gantry.
services:
  gantry:
    build: .
    environment:
      GANTRY_ADVERTISE: ${GANTRY_ADVERTISE:-localhost}
    ports:
      - "9876:9876"
      - "10911:10911"
      - "8081:8081"
      - "8082:8082"
    volumes:
      - data:/data
volumes:
  data:
