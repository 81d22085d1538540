// Package redis accepts the Redis clients of a service. It answers AUTH, PING and QUIT, and passes on other commands,
// one at a time for each connection.
package redis

import (
	"context"
	"errors"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
)

const (
	argsMax         = 1024
	commandBytesMax = 2 << 20
	// BudgetBytes bounds the commands and replies of all connections, beyond smallBytes for each.
	BudgetBytes = 64 << 20
	smallBytes  = 64 << 10
	// writeTimeout is how long a client may take to read a reply.
	writeTimeout = 30 * time.Second
)

// Command is a command of an authenticated client.
type Command struct {
	Name          string // in lower case
	Args          []string
	Client, Token string

	conn uint64 // zero until a command of the connection has been dispatched
}

type connKey struct{}

// ConnOf returns the number of the connection whose command has the context ctx, or zero.
func ConnOf(ctx context.Context) uint64 {
	conn, _ := ctx.Value(connKey{}).(uint64)
	return conn
}

// Server serves the Redis clients of one replica.
type Server struct {
	Budget node.Budget
	// Closed are called when a connection has closed, if any of its commands was dispatched.
	Closed []func(ctx context.Context, conn uint64)

	numbered atomic.Uint64
	node     *node.Node
	dispatch func(context.Context, *Command, *resp.Reply)
	context  context.Context // canceled by Close
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener
	conns    map[net.Conn]*client
	closing  bool
}

// client is the connection of one client.
type client struct {
	conn  net.Conn
	in    *resp.Reader
	out   resp.Reply
	guard *resp.Guard
}

func newClient(conn net.Conn) *client {
	c := &client{conn: conn, in: resp.NewReader(conn, argsMax, commandBytesMax)}
	c.guard = resp.NewGuard(conn, c.in, &c.out)
	return c
}

// New returns a server that calls dispatch, which must append one reply.
func New(n *node.Node, dispatch func(context.Context, *Command, *resp.Reply)) *Server {
	s := &Server{Budget: node.Budget{Max: BudgetBytes}, node: n, dispatch: dispatch, conns: map[net.Conn]*client{}}
	s.context, s.stop = context.WithCancel(context.Background())
	return s
}

// Serve accepts clients on l until Shutdown or Close, and closes l. Call it at most once.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	for open := s.unlessClosing(func() { s.listener = l }); open; {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		} else if err != nil { // too many open files, for example
			s.node.Logger.Warn("cannot accept a Redis connection", "error", err)
			open = ctxtime.Sleep(s.context, node.RetryPause)
		} else if open = s.unlessClosing(func() { s.start(newClient(conn)) }); !open {
			_ = conn.Close()
		}
	}
	return nil
}

// start serves a new client. The caller holds s.mu.
func (s *Server) start(c *client) {
	s.conns[c.conn] = c
	s.running.Go(func() { s.serve(c) })
}

func (s *Server) unlessClosing(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		f()
	}
	return !s.closing
}

func (s *Server) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing
}

// Shutdown closes each connection once its pipeline is answered, and closes the rest when ctx is done.
func (s *Server) Shutdown(ctx context.Context) error {
	s.interrupt(func(c *client) { c.guard.Stop(ctx) })
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return s.Close()
	case <-ctx.Done():
	}

	s.interrupt(func(c *client) { c.guard.Release() })
	select {
	case <-done:
	case <-time.After(resp.ReleaseTime):
	}
	return s.Close()
}

// Close closes all connections, and returns when their goroutines have exited.
func (s *Server) Close() error {
	s.stop()
	s.interrupt(func(c *client) { _ = c.conn.Close() })
	s.running.Wait()
	return nil
}

func (s *Server) interrupt(f func(*client)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	if s.listener != nil {
		_ = s.listener.Close()
	}
	for _, c := range s.conns {
		f(c)
	}
}

func (s *Server) serve(from *client) {
	conn, in, out, guard := from.conn, from.in, &from.out, from.guard
	held, c := 0, Command{Client: conn.RemoteAddr().String()}
	defer func() {
		s.Budget.Take(-held)

		// The hooks need the replica, which may stop before the client does.
		s.running.Go(func() { s.close(conn) })
		for i := 0; i < len(s.Closed) && c.conn != 0; i++ {
			s.notify(s.Closed[i], c.conn)
		}
	}()
	defer s.survivePanic()
	hold := func(bytes int) bool {
		more := max(bytes-smallBytes, 0) - held
		if !s.Budget.Take(more) {
			return false
		}
		held += more
		return true
	}
	pacer := &node.Pacer{Contended: func() bool { return held > 0 && s.Budget.Contended() }, Interrupt: conn.Close}
	for open := true; open; {
		in.Guest = !s.node.Accepts([]byte(c.Token)) // a token may be withdrawn at any time
		args, err := in.Next()
		switch {
		case errors.Is(err, resp.ErrSkipped):
			out.Error("BUSY too many clients are sending large commands, and nothing was done; try again later")
		case err != nil:
			out.Error("ERR " + err.Error())
			open = false
		case args == nil && !hold(in.NextSize()):
			in.Skip() // a closed connection would make clients resend the commands before this one
		case args == nil:
			if in.Buffered() == 0 {
				pacer.Reset()
			}
			open = guard.Await(time.Time{}, func() error { return fill(in, pacer, held > 0) })
		case guard.Refusal() != "":
			out.Error(guard.Refusal())
		default:
			hold(in.Size()) // releases the previous reply
			noteLibrary(guard, args)
			open = s.execute(&c, args, out)
			if open && !hold(in.Size()+len(out.Bytes)) {
				out.Bytes = nil
				out.Error("UNKNOWN the reply was dropped, because too many clients are slow to read large replies")
			}
		}

		if !open {
			guard.End()
		}
		guard.Withhold()
		if len(out.Bytes) == 0 {
			continue
		}
		_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		if _, err := pacer.Write(conn, out.Bytes); err != nil {
			return
		}
		out.Bytes = nil
	}
}

// noteLibrary tells the guard about the library that a CLIENT SETINFO names. The command still goes to the service.
func noteLibrary(guard *resp.Guard, args [][]byte) {
	is := func(i int, word string) bool {
		return len(args[i]) == len(word) && strings.EqualFold(string(args[i]), word)
	}
	if len(args) == 4 && is(0, "client") && is(1, "setinfo") && is(2, "lib-name") {
		guard.ReportsUnanswered = resp.ResendsNoWrite(string(args[3]))
	}
}

// close closes a connection whose commands have been answered.
func (s *Server) close(conn net.Conn) {
	if s.isClosing() {
		node.Linger(conn)
	}

	s.mu.Lock()
	delete(s.conns, conn)
	s.mu.Unlock()
	_ = conn.Close()
}

// fill waits for input, at a minimum pace if the client holds a part of the budget.
func fill(in *resp.Reader, pacer *node.Pacer, holds bool) error {
	if !holds {
		return in.Fill()
	}
	before := in.Buffered()
	_, err := pacer.Transfer(func() (int, error) {
		err := in.Fill()
		return in.Buffered() - before, err
	})
	return err
}

// survivePanic must be deferred. It logs a panic of the service's code, as net/http does.
func (s *Server) survivePanic() {
	if p := recover(); p != nil {
		s.node.Logger.Error("a Redis command has panicked", "panic", p, "stack", string(debug.Stack()))
	}
}

func (s *Server) notify(closed func(context.Context, uint64), conn uint64) {
	defer s.survivePanic()
	ctx, cancel := context.WithTimeout(s.context, node.RequestTime)
	defer cancel()
	closed(ctx, conn)
}

// execute appends the reply to a command, and reports whether the connection stays open.
func (s *Server) execute(c *Command, args [][]byte, out *resp.Reply) bool {
	c.Name, c.Args = strings.ToLower(string(args[0])), nil
	for _, arg := range args[1:] {
		c.Args = append(c.Args, string(arg))
	}
	switch {
	case c.Name == "post" || c.Name == "host:": // a web page is making a browser send commands in a request's body
		return false
	case c.Name == "quit":
		out.Status("OK")
		return false
	case c.Name == "hello":
		out.Error("ERR unknown command 'hello'") // clients then fall back to AUTH and RESP2
	case c.Name == "auth" && len(c.Args) != 1 && len(c.Args) != 2:
		out.Error("ERR wrong number of arguments for 'auth' command")
	case c.Name == "auth" && !s.node.Accepts(args[len(args)-1]):
		out.Error("WRONGPASS invalid username-password pair or user is disabled.")
	case c.Name == "auth":
		c.Token = c.Args[len(c.Args)-1]
		out.Status("OK")
	case !s.node.Accepts([]byte(c.Token)):
		out.Error("NOAUTH Authentication required.")
	case c.Name == "ping":
		out.Status("PONG")
	default:
		if c.conn == 0 {
			c.conn = s.numbered.Add(1)
		}
		ctx, cancel := context.WithTimeout(context.WithValue(s.context, connKey{}, c.conn), node.RequestTime)
		defer cancel()
		s.dispatch(ctx, c, out)
	}
	return true
}
