// Package kvserver serves the key-value store of package kv through a running replica: over HTTP with [New], and to
// Redis clients with [NewRedis]. Every replica accepts every request, and forwards writes to the leader.
//
// openapi.yaml and docs/kvd/http-api.md describe the HTTP API, and docs/kvd/redis.md the Redis commands. Package client
// is the Go client.
//
// The logic lives in kvserver/internal/store, on top of internal/servicekit/node, which every service shares. The
// packages httpapi, redisapi and riotapi only translate their protocols, and do not import each other.
package kvserver
