package short

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// program is a service whose state is the value, with its typed, in-process, HTTP and Redis clients.
type program struct {
	*run
	operations
	remote, watching *service.Client
	plain            *http.Client
}

type text struct{ Value string }

// An order appends a word, on the condition that the value has the length At, unless that is nil.
type order struct {
	Word string
	At   *int
}

type receipt struct{ Length, Index uint64 }

type operations struct {
	add   service.Op[order, receipt]
	get   service.Op[struct{}, string]
	added service.Stream[string]
}

func define(s *service.Service[text]) (ops operations) {
	ops.added = service.Events[string](s, "added")
	ops.get = service.Query(s, "get", func(t *text, _ struct{}) (string, error) { return t.Value, nil })
	ops.add = service.Command(s, "add", func(t *text, e service.Entry, o order) (receipt, error) {
		ops.added.Emit(e, o.Word) // an error withdraws it
		if o.At != nil && *o.At != len(t.Value) {
			return receipt{}, errors.New("the value has changed")
		}
		t.Value += o.Word
		return receipt{uint64(len(t.Value)), e.Index}, nil
	})
	return ops
}

func newProgram(r *run) *program {
	g := &program{run: r, operations: define(new(service.Service[text])), plain: plainClient(r.host)}
	g.remote, _ = service.NewClient(clientConfig(r.host, r.nodes)) // the addresses are valid
	g.watching, _ = service.NewClient(clientConfig(r.watchHost, r.nodes))
	return g
}

func (g *program) open(p *process, c *server.Config) (daemon.Instance, error) {
	s := &service.Service[text]{Name: "text", Setup: func(r *service.Replica) error {
		p.local = r.Client()
		return nil
	}}
	define(s)

	// An embedded program only checks its flags, and opens no port.
	var app daemon.App
	var output strings.Builder
	s.Run(daemon.Embed(p.alive, func(_ *daemon.Setup, a daemon.App) { app = a }), []string{"start", "--id=1", "--dir=" + c.Dir + "-unused",
		"--listen-peers=" + p.node.ip + peerPort, "--listen-clients=" + p.node.ip + httpPort, "--insecure-open-to-everybody"}, &output, &output)
	if app == nil {
		return nil, errors.New(output.String())
	}
	serverenv.EnvOf(c).Program = s.Name // the default is a hash of the executable
	return app.Open(c, 1)
}

func (g *program) value(ctx context.Context, p *process) (string, error) {
	return g.get.Call(ctx, p.local, struct{}{})
}

// typed makes a call with the remote client, or with that of any replica's own process.
func (g *program) typed(c *call, f func(context.Context, *service.Client) error) *call {
	ctx, cancel := g.deadline()
	defer cancel()
	if oneIn(2) {
		return g.endWith(c, f(ctx, g.remote))
	}
	n := g.anyNode()
	c.name += " within " + n.String()
	return g.endWith(c, n.call(func(p *process) error { return f(ctx, p.local) }))
}

func (g *program) write() {
	const route = "POST /v1/call/add"
	body := func(c *call) string { return fmt.Sprintf(`{"Word":%q}`, c.word) }
	switch rand.IntN(10) {
	case 0, 1:
		c := g.beginWrite("CALL")
		outcome, reply := caller.OfRedis(g.command("CALL add %s", body(c)))
		g.end(c, outcome, reply)
	case 2, 3:
		c := g.beginWrite(route)
		a := g.request(g.plain, g.anyNode(), route, body(c))
		c.length = a.Length
		g.end(c, a.outcome, a.text)
	case 4:
		g.postInSession(g.plain, route, body)
	case 5:
		if guard := g.read(); guard.acknowledged() {
			g.append(guard, new(len(guard.value)))
		}
	default:
		g.append(nil, nil)
	}
}

func (g *program) append(guard *call, at *int) {
	c := g.beginWrite("Call")
	c.guard = guard
	g.typed(c, func(ctx context.Context, through *service.Client) error {
		got, err := g.add.Call(ctx, through, order{c.word, at})
		c.length = got.Length
		c.index = got.Index
		return err
	})
}

func (g *program) read() *call {
	c := g.begin("a query")
	return g.typed(c, func(ctx context.Context, through *service.Client) (err error) {
		if oneIn(2) {
			c.value, err = g.get.Call(ctx, through.WithLevel(pick(server.Linearizable, server.Lease)), struct{}{})
			return err
		}
		update, err := g.get.Wait(ctx, through, struct{}{}, service.Update[string]{})
		c.value = update.Value
		c.index = update.Index
		return err
	})
}

func (g *program) watch(after *call, deliver func(change) bool) error {
	follow := func(ctx context.Context, through *service.Client) error {
		value := after.value
		for update, err := range g.added.Watch(ctx, through, after.index+1) {
			value += strings.Join(update.Value, "")
			if err != nil || !deliver(change{key, value}) {
				return err
			}
		}
		return nil
	}
	if oneIn(2) {
		return follow(g.Context(), g.watching)
	}
	return g.anyNode().call(func(p *process) error {
		ctx, cancel := context.WithTimeout(p.alive, patience) // the replica may have been removed
		defer cancel()
		return follow(ctx, p.local)
	})
}
