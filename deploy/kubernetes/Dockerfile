# An image with only simrun. Build it from the root of the repository:
#
#   docker build -t simrun -f deploy/kubernetes/Dockerfile .

FROM golang:1.27 AS build
WORKDIR /src
# A separate layer, so that modules are downloaded again only when these files change.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -ldflags="-s -w" -o /out/ ./cmd/simrun

FROM scratch
COPY --from=build /out/ /
USER 65532:65532
ENTRYPOINT ["/simrun"]
