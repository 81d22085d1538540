// Package kvserver serves the key-value store of package kv through a running replica: over HTTP with New, and to Redis
// clients with NewRedis. Every replica accepts every request, and forwards writes to the leader.
//
// openapi.yaml describes the HTTP routes, and docs/redis.md the Redis commands.
//
// The decisions are made once, in internal/service. The packages httpapi, redisapi and riotapi beside it translate
// their protocols and do not import each other.
package kvserver
