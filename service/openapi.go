package service

import (
	"cmp"
	"net/http"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/openapi"
)

// describeRoute returns the route that serves the service's OpenAPI document.
func (s *untyped) describeRoute() web.Route {
	document := sync.OnceValue(func() *openapi.Document {
		d := openapi.Service{Name: s.Name, Version: cmp.Or(s.Version, 1), JSON: s.Codec == nil, Ops: map[string]openapi.Op{},
			Streams: s.streams, Errors: s.Errors.types()}
		for name, op := range s.ops {
			d.Ops[name] = openapi.Op{Read: op.Read, Since: op.Since, Argument: op.Argument, Result: op.Result}
		}
		return openapi.Describe(d)
	})
	return web.Route{Pattern: "GET " + openapi.Path, Traits: web.Local, Serve: func(q *web.Request) error {
		web.WriteJSON(q.W, http.StatusOK, document())
		return nil
	}}
}
