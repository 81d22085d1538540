package serviceload

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

// middlewareHeader lists the middleware that a request has passed, from the outside in.
const middlewareHeader = "Middleware"

// setUp adds the service's own middleware, routes and Redis commands. They call through the replica's local client.
func (l *workload) setUp(r *service.Replica) error {
	denied := prometheus.NewCounter(prometheus.CounterOpts{Name: "ledger_denied_total", Help: "Requests for secrets."})
	for _, name := range []string{"outer", "inner"} {
		r.Use(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				w.Header().Add(middlewareHeader, name)
				if strings.HasSuffix(q.URL.Path, "/secret") {
					denied.Inc()
					r.Logger().Debug("denied", "client", q.RemoteAddr)
					http.Error(w, "denied", http.StatusForbidden)
					return
				}
				next.ServeHTTP(w, q)
			})
		})
	}
	call := func(ctx context.Context, name, argument string) ([]byte, error) {
		var order Order
		var receipt Receipt
		err := l.decode([]byte(argument), &order)
		switch level, _ := server.ParseLevel(name); {
		case err != nil:
		case name == "append" || name == "secret":
			receipt, err = l.ops.append.Call(ctx, r.Client(), order)
		case name == "stamp":
			receipt, err = l.ops.stamp.Call(ctx, r.Client(), order)
		default:
			c := r.Client().WithLevel(level)
			defer c.Close()
			receipt, err = l.ops.read.Call(ctx, c, order.Quirk)
		}
		return l.encode(receipt), err
	}
	r.Handle("POST /own/{name}", http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		ctx, cancel := context.WithTimeout(q.Context(), ownTimeout)
		defer cancel()
		if result, err := call(ctx, q.PathValue("name"), q.Header.Get("Argument")); err != nil {
			service.WriteError(w, err)
		} else {
			_, _ = w.Write(result) // the client has disconnected
		}
	}))
	for _, name := range []string{"append", "secret", "stamp", "lease"} {
		r.HandleRedis(strings.ToUpper(name), func(ctx context.Context, args []string) (any, error) {
			return call(ctx, name, strings.Join(args, ""))
		})
	}
	r.HandleRedis("shape", func(_ context.Context, args []string) (any, error) {
		i, err := strconv.Atoi(strings.Join(args, ""))
		if err != nil {
			return nil, errors.New("want a number")
		}
		return shapes[i].value, nil // a number out of range panics
	})
	return r.Metrics().Register(denied)
}

// shapes are the kinds of reply that a RedisFunc can return, with what a client must receive.
var shapes = []struct {
	value any
	want  string
}{
	{nil, "$"}, {(*int)(nil), "$"}, {"text", "$text"}, {[]byte("bytes"), "$bytes"}, {true, ":1"}, {false, ":0"},
	{-7, ":-7"}, {uint8(7), ":7"}, {uint64(math.MaxUint64), "$18446744073709551615"},
	{[]any{1, []string{"a", "b"}, nil}, "*3 :1 *2 $a $b $"}, {Position{1, 2}, `${"Count":1,"Chain":2}`},
	{math.NaN(), "-UNKNOWN the reply cannot be encoded"},
}

// encode returns a value in the service's encoding.
func (l *workload) encode(v any) []byte {
	marshal := json.Marshal
	if l.codec != nil {
		marshal = l.codec.Marshal
	}
	text, _ := marshal(v) // only valid values are passed
	return text
}

func (l *workload) decode(text []byte, v any) error {
	if l.codec != nil {
		return l.codec.Unmarshal(text, v)
	}
	return json.Unmarshal(text, v)
}
