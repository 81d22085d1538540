package serversim

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Guarded is implemented by a Workload that can run with Plan.Secure. Its listeners and tokens come from
// Process.Secrets, and its clients from the functions in access.go.
type Guarded interface {
	// Forbidden returns a new write, which will be sent without a valid token. Check must report it if it takes effect.
	Forbidden(c *Cluster) Write
}

// Write is one write, both as an HTTP request and as an inline Redis command.
type Write struct{ Method, Path, Body, Redis string }

// rotate replaces the CA, all certificates and the token, by the steps of docs/operating/operating.md.
func (s *Step) rotate() {
	c := s.cluster
	w, all := c.world, c.world.credentials
	if all == nil {
		return
	}
	old := all.clientGeneration()
	next := old + 1
	everywhere := func(changes ...func(*installed)) {
		for slot := range Slots {
			for _, change := range changes {
				all.locked(func() { change(&all.machines[slot]) })
				Sleep(w.Context(), time.Duration(w.IntN(int(s.For/(8*Slots))+1)))
			}
		}
	}
	everywhere(func(m *installed) { m.newest = next })
	if !w.Await("accepting a new token", c.acceptsOnly(token(old), token(next))) {
		return
	}
	all.locked(func() { all.clients = next })
	everywhere(func(m *installed) { m.key = next }, func(m *installed) { m.certificate = next })
	everywhere(func(m *installed) { m.oldest = next })
	if !w.Await("withdrawing the old token", c.acceptsOnly(token(next))) {
		return
	}
	w.Logf("operator: the secrets are rotated")
	c.intrude(token(old))
	c.intrude(adminToken(old))
	c.administerAsClient()
	if n := c.target(s.Target); s.Is("then-old-certificate") && len(c.Members()) > 1 { // open connections are not authenticated again
		c.startImpostor(n, rotatedOut, s.For/2)
	}
}

// acceptsOnly returns a function that fails unless all members serve, with valid files and exactly these tokens.
func (c *Cluster) acceptsOnly(tokens ...string) func(context.Context) error {
	return func(context.Context) error {
		for _, n := range c.Members() {
			p := n.serving()
			if p == nil {
				return fmt.Errorf("%v is down", n)
			}
			if problem := p.Secrets.Status().Problem; problem != nil || !slices.Equal(p.Secrets.Tokens(), tokens) {
				return fmt.Errorf("%v accepts the tokens %q; the problem with its files: %v", n, p.Secrets.Tokens(), problem)
			}
			if admin := p.Secrets.AdminTokens(); admin != nil && !slices.EqualFunc(admin, tokens, strings.HasSuffix) {
				return fmt.Errorf("%v accepts the admin tokens %q", n, admin)
			}
		}
		return nil
	}
}

// badCredentials lets clients and a member try to get in without valid credentials.
func (s *Step) badCredentials() {
	c, n := s.cluster, s.Node
	all := c.world.credentials
	if all == nil {
		return
	}
	generation := all.clientGeneration()
	valid := token(generation)
	c.intrude("")
	c.administerAsClient()
	c.intrude(ByForm(s, map[string]string{
		"old-token": token(generation - 1), "short-token": valid[:len(valid)-1], "long-token": valid + "0",
	}))
	if len(c.Members()) > 1 {
		flaws := map[string]flaw{"withdrawn-ca": rotatedOut, "expired": expired, "other-host": otherHost,
			"no-certificate": noCertificate, "no-tls": noTLS}
		c.startImpostor(n, ByForm(s, flaws), s.For)
	}
}

// intrude sends a write and an administrative request to a member, with an invalid token or none.
func (c *Cluster) intrude(token string) {
	w, n := c.world, c.target(c.world.IntN(Slots))
	ctx, cancel := context.WithTimeout(w.Context(), AttemptTimeout)
	defer cancel()
	write := w.workload.(Guarded).Forbidden(c)
	fail := func(request, answer string) {
		w.Fail(plan.Authentication, fmt.Sprintf("%v has answered %s, which had the token %q, with %q", n, request, token, answer))
	}
	transport := c.NewTransport().Transport
	defer transport.CloseIdleConnections()
	admin := [...]Write{{Method: http.MethodGet, Path: "/v1/backup"}, {Method: http.MethodDelete, Path: fmt.Sprint("/v1/members/", n.id)}}
	for _, r := range []Write{write, admin[w.IntN(len(admin))]} {
		q, _ := http.NewRequestWithContext(ctx, r.Method, "http://"+ClientAddress(n.Slot)+r.Path, strings.NewReader(r.Body))
		if token != "" && w.IntN(2) == 0 {
			q.SetBasicAuth("", token)
		} else if token != "" {
			q.Header.Set("Authorization", "Bearer "+token)
		}
		if response, err := transport.RoundTrip(q); err == nil {
			_ = response.Body.Close()
			if response.StatusCode != http.StatusUnauthorized {
				fail(r.Method+" "+r.Path, response.Status)
			}
		}
	}
	conn, err := c.dialSecurely(ctx, "tcp", RedisAddress(n.Slot))
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(AttemptTimeout))
	commands, in := []string{write.Redis}, bufio.NewReader(conn)
	if token != "" {
		commands = []string{"AUTH " + token, write.Redis}
	}
	for _, command := range commands {
		_, _ = fmt.Fprintf(conn, "%s\r\n", command) // the read fails too
		if reply, err := in.ReadString('\n'); err != nil {
			return
		} else if !strings.HasPrefix(reply, "-WRONGPASS") && !strings.HasPrefix(reply, "-NOAUTH") {
			fail(command, reply)
		}
	}
}

// administerAsClient sends administrative requests with a client's valid token, if the run has an admin token.
func (c *Cluster) administerAsClient() {
	w := c.world
	if !w.credentials.admin {
		return
	}
	n := c.target(w.IntN(Slots))
	ctx, cancel := context.WithTimeout(w.Context(), AttemptTimeout)
	defer cancel()

	transport := c.NewTransport()
	defer transport.CloseIdleConnections()
	member := fmt.Sprint("/v1/members/", n.id)
	for _, request := range []string{"GET /v1/backup", "POST /v1/snapshot", "POST /v1/leader", "POST /v1/members",
		"PUT " + member, "POST " + member + "?demote", "POST " + member + "/repair", "DELETE " + member} {
		method, path, _ := strings.Cut(request, " ")
		q, _ := http.NewRequestWithContext(ctx, method, "http://"+ClientAddress(n.Slot)+path, nil)
		transport.Authorize(q)
		response, err := transport.RoundTrip(q)
		if err != nil {
			return
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusForbidden && response.StatusCode != http.StatusUnauthorized {
			w.Fail(plan.Authentication, fmt.Sprintf("%v has answered a client's %s with %s", n, request, response.Status))
		}
	}

	conn, err := c.DialRedis(ctx, n.Slot)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(AttemptTimeout))
	_, _ = fmt.Fprint(conn, "RAFT SNAPSHOT\r\n") // the read fails too
	if reply, err := bufio.NewReader(conn).ReadString('\n'); err == nil && reply[0] != '-' {
		w.Fail(plan.Authentication, fmt.Sprintf("%v has answered a client's RAFT SNAPSHOT with %q", n, reply))
	}
}

// startImpostor restarts a member with invalid credentials, with which it must reach no peer. They are then replaced
// while it runs, and it must return to the cluster.
func (c *Cluster) startImpostor(n *Node, f flaw, d time.Duration) {
	w, all := c.world, c.world.credentials
	if all.cas == nil {
		return
	}
	defer w.disturb(n.Slot)()
	if f == otherHost { // only a peer that knows the member's address can tell
		w.awaitLastFault()
	}
	if !w.Await("convergence before a start with invalid credentials", c.Converged) {
		return
	}
	start := n.Down(Kill)
	all.locked(func() { all.flaws[n] = f })
	w.Logf("operator: %v gets %s", n, f)
	start()
	connected := func(k server.LinkStatus) bool { return k.State == server.LinkConnected }
	for until := w.Now() + min(d, 3*time.Second) + time.Second; w.Now() < until && Sleep(w.Context(), 50*time.Millisecond); {
		st, err := n.status(w.Context())
		if err == nil && (st.Leader != 0 || slices.ContainsFunc(st.Links, connected)) {
			w.Fail(plan.Authentication, fmt.Sprintf("%v has %s, but follows replica %d and has the links %+v", n, f, st.Leader, st.Links))
		}
	}
	all.locked(func() { delete(all.flaws, n) })
	w.Await(fmt.Sprint("the return of ", n, " with valid credentials"), c.Converged)
}
