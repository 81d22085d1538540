# An image with only kvd and kvctl: no shell, no libraries. Build it from the root of the repository:
#
#   docker build -t kvd -f deploy/compose/Dockerfile .

FROM golang:1.27 AS build
WORKDIR /src
# A separate layer, so that modules are downloaded again only when these files change.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -ldflags="-s -w" -o /out/ ./cmd/kvd ./cmd/kvctl
RUN mkdir /empty

FROM scratch
COPY --from=build /out/ /
# A new volume gets its owner from this directory. Without it, it would belong to root, and kvd could not write.
COPY --from=build --chown=65532:65532 /empty /data
USER 65532:65532

# Listen on all addresses, including localhost, which the health check and "docker exec" use.
ENV KVD_DIR=/data KVD_LISTEN_PEERS=:7000 KVD_LISTEN_CLIENTS=:8000 KVCTL_AT=localhost:8000
VOLUME /data
EXPOSE 7000 8000

# This request needs no quorum. A replica must not count as unhealthy because others are down: a restart would not help.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/kvctl", "--timeout", "3s", "members"]

ENTRYPOINT ["/kvd"]
CMD ["start"]
