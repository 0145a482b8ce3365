# Name server, broker and gRPC proxy in one container, as `npm start` runs them.
#
#   docker build -t gantry .
#   docker run -p 127.0.0.1:9876:9876 -p 127.0.0.1:10911:10911 -p 127.0.0.1:8081:8081 -p 127.0.0.1:8082:8082 \
#     -e GANTRY_ADVERTISE=localhost -v gantry:/data gantry
#
# GANTRY_ADVERTISE is the address, or address:port, under which clients reach the broker.

FROM node:26-bookworm-slim AS build
WORKDIR /gantry
COPY package.json package-lock.json ./
# An image of Node that was pulled long ago may be older than package.json allows. Then build with --pull.
RUN npm ci --ignore-scripts --engine-strict
COPY . .
# The image is built without the history. To let it name its commit: --build-arg GANTRY_COMMIT=$(git rev-parse HEAD)
ARG GANTRY_COMMIT
# Without its mark as optional, the peer dependency stays: AWS's library for the roles of pods and containers.
RUN npm run build && npm pkg delete devDependencies peerDependenciesMeta && npm prune --omit=dev --ignore-scripts

# Stands in for apache/rocketmq, with its user, folders and scripts: docker build --target rocketmq -t gantry:rocketmq .
FROM node:26-bookworm-slim AS rocketmq
# Loaded only if a setting asks for RocksDB.
RUN apt-get update && apt-get install -y --no-install-recommends librocksdb7.8 && rm -rf /var/lib/apt/lists/*
WORKDIR /gantry
COPY --from=build /gantry/package.json ./
COPY --from=build /gantry/node_modules node_modules
COPY --from=build /gantry/dist/lib dist/lib
# Findings point to the runbooks.
COPY --from=build /gantry/docs docs
RUN chmod +x dist/lib/gantry.js && ln -s /gantry/dist/lib/gantry.js /usr/local/bin/gantry
ARG ROCKETMQ_VERSION=5.5.0
ENV ROCKETMQ_VERSION=$ROCKETMQ_VERSION ROCKETMQ_HOME=/home/rocketmq/rocketmq-$ROCKETMQ_VERSION
COPY docker $ROCKETMQ_HOME
WORKDIR $ROCKETMQ_HOME/bin
# Compose files mount their configuration below the folder of their own version, so those folders lead here.
RUN groupadd --gid 3000 rocketmq && useradd --no-log-init --uid 3000 --gid 3000 --shell /bin/bash rocketmq \
  && chmod +x * && for name in mqnamesrv mqbroker mqproxy mqcontroller; do cp mqadmin $name; done \
  && cd /home/rocketmq && mkdir store logs \
  && bash -ec 'for old in rocketmq-{4.9.{0..8},5.{0..5}.{0..4}}; do [ -e $old ] || ln -s $ROCKETMQ_HOME $old; done' \
  && chown -R rocketmq:rocketmq .
ENV PATH=$PATH:$ROCKETMQ_HOME/bin GANTRY_HEALTH_SOCKET=gantry GANTRY_CONFIG_TEMPORARY=auto GANTRY_START_PUBLIC=true
USER rocketmq
EXPOSE 9876 10909 10911 10912
ENTRYPOINT ["/bin/sh", "/home/rocketmq/rocketmq-5.5.0/bin/docker-entrypoint.sh"]
CMD ["mqadmin"]

# The default image, which must stay the last stage.
FROM node:26-bookworm-slim
# Loaded only if a setting asks for RocksDB.
RUN apt-get update && apt-get install -y --no-install-recommends librocksdb7.8 && rm -rf /var/lib/apt/lists/*
WORKDIR /gantry
COPY --from=build /gantry/package.json ./
COPY --from=build /gantry/node_modules node_modules
COPY --from=build /gantry/dist/lib dist/lib
# Findings point to the runbooks.
COPY --from=build /gantry/docs docs
RUN chmod +x dist/lib/gantry.js && ln -s /gantry/dist/lib/gantry.js /usr/local/bin/gantry
# Any uid may make its store here. A new store closes its own folders to other users.
RUN mkdir -m 1777 /data && chown node:node /data
ENV GANTRY_DATA_DIR=/data GANTRY_HEALTH_SOCKET=gantry GANTRY_CONFIG_TEMPORARY=auto GANTRY_PROXY_PUBLIC=true GANTRY_START_PUBLIC=true
USER node
VOLUME /data
EXPOSE 9876 10911 8081 8082
HEALTHCHECK --interval=10s --timeout=10s --start-period=10m CMD ["node", "dist/lib/health-check.js"]
ENTRYPOINT ["node", "dist/lib/gantry.js"]
CMD ["start", "--host", "0.0.0.0", "--store", "/data"]
