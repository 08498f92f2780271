# Build from the root of the repository: docker build -f deploy/Dockerfile -t vltava .

FROM node:26-slim AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build

FROM node:26-slim AS dependencies
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
# As in the npm package, msgpackr comes without its optional native addon.
RUN npm ci --omit=dev --ignore-scripts \
  && rm -rf node_modules/msgpackr-extract node_modules/@msgpackr-extract

FROM node:26-slim
LABEL org.opencontainers.image.title="Vltava" \
  org.opencontainers.image.description="A Kafka-style replicated log broker" \
  org.opencontainers.image.licenses="Apache-2.0"
COPY --from=dependencies /src/node_modules /opt/vltava/node_modules
COPY --from=build /src/package.json /src/LICENSE /opt/vltava/
COPY --from=build /src/bin /opt/vltava/bin
COPY --from=build /src/dist/commands /opt/vltava/dist/commands
COPY --from=build /src/dist/console /opt/vltava/dist/console
# COPY keeps the modes of the clone, which depend on its owner's umask and operating system.
RUN chmod -R a+rX /opt/vltava/package.json /opt/vltava/LICENSE /opt/vltava/bin /opt/vltava/dist \
  && chmod 0755 /opt/vltava/bin/vltava.cjs \
  && ln -s /opt/vltava/bin/vltava.cjs /usr/local/bin/vltava \
  && install -d -o 1000 -g 1000 -m 0700 /var/lib/vltava

# The MALLOC variables make glibc return freed memory sooner, which matters under a memory limit.
ENV VLTAVA_LOG_DIR=/var/lib/vltava \
  VLTAVA_LISTENER_HOST=0.0.0.0 \
  MALLOC_ARENA_MAX=2 \
  MALLOC_MMAP_THRESHOLD_=131072
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
VOLUME /var/lib/vltava
EXPOSE 7101 9092
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["vltava", "health"]
# Node is PID 1. It needs no init process, because a broker handles its signals and leaves no orphans to reap.
ENTRYPOINT ["vltava"]
CMD ["serve"]
