# Name server, broker and gRPC proxy in one container, as `npm start` runs them.
#
#   docker build -t gantry .
#   docker run -p 127.0.0.1:9876:9876 -p 127.0.0.1:10911:10911 -p 127.0.0.1:8081:8081 -p 127.0.0.1:8082:8082 \
#     -e GANTRY_ADVERTISE=localhost -v gantry:/data gantry
#
# GANTRY_ADVERTISE is the address, or address:port, under which clients reach the broker.

FROM node:22-bookworm-slim AS build
WORKDIR /gantry
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY . .
# The image is built without the history. To let it name its commit: --build-arg GANTRY_COMMIT=$(git rev-parse HEAD)
ARG GANTRY_COMMIT
# Without its mark as optional, the peer dependency stays: AWS's library for the roles of pods and containers.
RUN npm run build && npm pkg delete devDependencies peerDependenciesMeta && npm prune --omit=dev --ignore-scripts

FROM node:22-bookworm-slim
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
ENV GANTRY_DATA_DIR=/data GANTRY_HEALTH_SOCKET=gantry GANTRY_CONFIG_TEMPORARY=auto
USER node
VOLUME /data
EXPOSE 9876 10911 8081 8082
HEALTHCHECK --interval=10s --timeout=10s --start-period=10m CMD ["node", "dist/lib/health-check.js"]
ENTRYPOINT ["node", "dist/lib/gantry.js"]
CMD ["start", "--host", "0.0.0.0", "--store", "/data"]
