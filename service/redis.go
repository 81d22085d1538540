package service

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/service/internal/redis"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// RedisFunc executes a Redis command. args does not include the command's name, and ctx expires after ten seconds.
//
// The reply may be nil, a string or []byte, an integer or a bool, or a slice of replies. Any other value is sent as a
// string of JSON, and so is a value with its own marshaller, unless decoding that JSON gives the same value again.
// An error that matches [ErrUnknown] is sent with the prefix UNKNOWN, and any other with ERR.
type RedisFunc func(ctx context.Context, args []string) (reply any, err error)

const redisPath = "/redis/"

var redisBuiltins = []string{"auth", "call", "hello", "ping", "post", "quit"}

// exchange carries a Redis command through the middleware, and is the response that they write to.
type exchange struct {
	args []string
	out  *resp.Reply

	answered bool // by a RedisFunc
	header   http.Header
	status   int
	body     bytes.Buffer
}

type exchangeKey struct{}

func (x *exchange) Header() http.Header         { return x.header }
func (x *exchange) WriteHeader(status int)      { x.status = status }
func (x *exchange) Write(b []byte) (int, error) { return x.body.Write(b) }

// dispatchRedis passes a command through the pipeline, so that no protocol can bypass the middleware.
func (r *Replica) dispatchRedis(ctx context.Context, c *redis.Command, out *resp.Reply) {
	path, body := redisPath+c.Name, ""
	switch {
	case c.Name == "call" && (len(c.Args) == 0 || len(c.Args) > 2 || !validName.MatchString(c.Args[0])):
		out.Error("ERR want CALL name [argument]")
		return
	case c.Name == "call":
		path, body = callPath+c.Args[0], strings.Join(c.Args[1:], "")
	case r.redis[c.Name] == nil:
		out.Error(fmt.Sprintf("ERR unknown command '%.64s'", c.Name))
		return
	}
	x := &exchange{args: c.Args, out: out, header: http.Header{}, status: http.StatusOK}
	q, err := http.NewRequestWithContext(context.WithValue(ctx, exchangeKey{}, x), http.MethodPost, path, strings.NewReader(body))
	if err != nil {
		out.Error("ERR " + err.Error())
		return
	}
	q.RemoteAddr = c.Client
	if c.Token != "" {
		q.Header.Set("Authorization", "Bearer "+c.Token)
	}
	r.pipeline.ServeHTTP(x, q)
	var e node.Error
	switch {
	case x.answered:
	case x.status == http.StatusOK && r.contentType == jsonType:
		out.Bulk(bytes.TrimSuffix(x.body.Bytes(), []byte("\n")))
	case x.status == http.StatusOK:
		out.Bulk(x.body.Bytes())
	case json.Unmarshal(x.body.Bytes(), &e) == nil && e.Code != "":
		redisError(out, e.Applied != "no", e.Message)
	default: // from middleware
		redisError(out, x.status >= http.StatusInternalServerError, fmt.Sprintf("%d %.200s", x.status, x.body.Bytes()))
	}
}

func redisError(out *resp.Reply, unknown bool, message string) {
	if unknown {
		out.Error("UNKNOWN " + message)
	} else {
		out.Error("ERR " + message)
	}
}

func (r *Replica) serveRedis(w http.ResponseWriter, q *http.Request) {
	x, _ := q.Context().Value(exchangeKey{}).(*exchange)
	f := r.redis[q.PathValue("name")]
	if x == nil || f == nil {
		http.NotFound(w, q)
		return
	}
	reply, err := f(q.Context(), x.args)
	x.answered = true
	if err != nil {
		e := responseOf(err)
		status, _ := node.StatusOf(e)
		w.WriteHeader(status)
		redisError(x.out, e.Code == "unknown", e.Message)
		return
	}
	appendRedis(x.out, reflect.ValueOf(reply))
}

func appendRedis(out *resp.Reply, v reflect.Value) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch k := v.Kind(); {
	case k == reflect.Invalid || (k == reflect.Pointer && v.IsNil()):
		out.Null()
	case values.EncodesItself(v.Type()) && !values.IsStandard(v.Type().PkgPath()) && !values.ReadsBack(v):
		appendMarshalled(out, v)
	case k == reflect.String:
		out.Text(v.String())
	case k == reflect.Bool && v.Bool():
		out.Int(1)
	case k == reflect.Bool:
		out.Int(0)
	case v.CanInt():
		out.Int(v.Int())
	case v.CanUint() && int64(v.Uint()) >= 0:
		out.Int(int64(v.Uint()))
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 &&
		(!values.EncodesItself(v.Type().Elem()) || values.ReadsBack(v)):
		out.Bulk(v.Bytes())
	case k == reflect.Slice:
		out.Array(v.Len())
		for i := range v.Len() {
			appendRedis(out, v.Index(i))
		}
	default:
		appendMarshalled(out, v)
	}
}

func appendMarshalled(out *resp.Reply, v reflect.Value) {
	text, err := values.MarshalFields(v)
	if err != nil {
		out.Error("UNKNOWN the reply cannot be encoded: " + err.Error())
		return
	}
	out.Bulk(text)
}
