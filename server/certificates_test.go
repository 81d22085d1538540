package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// tlsCluster has three replicas with mutual TLS, whose client certificates differ from their server certificates. It uses real
// sockets, because crypto/tls holds a mutex while it waits, which stops a simulated clock.
type tlsCluster struct {
	t         *testing.T
	ca        *testca.Pair
	dir       string
	members   []core.Member
	listeners map[core.ReplicaID]net.Listener // until the first start
	servers   map[core.ReplicaID]*Server
}

func newTLSCluster(t *testing.T) *tlsCluster {
	c := &tlsCluster{t: t, ca: testca.New(), dir: testsize.TempDir(t), listeners: map[core.ReplicaID]net.Listener{},
		servers: map[core.ReplicaID]*Server{}}
	for id := core.ReplicaID(1); id <= 3; id++ {
		c.listeners[id] = listen(t, anyPort)
		c.members = append(c.members, core.Member{ID: id, Address: c.listeners[id].Addr().String()})
	}
	return c
}

func (c *tlsCluster) named() *testca.Pair { return c.ca.Issue(x509.Certificate{}) }

func (c *tlsCluster) nameless() *testca.Pair {
	return c.ca.Issue(x509.Certificate{IPAddresses: []net.IP{}})
}

func (c *tlsCluster) foreign() *testca.Pair { return testca.New().Issue(x509.Certificate{}) }

// start starts or restarts a replica with a client certificate.
func (c *tlsCluster) start(id core.ReplicaID, client *testca.Pair, founding []core.Member, changes ...func(*Config)) *Server {
	c.t.Helper()
	listener := c.listeners[id]
	if old := c.servers[id]; old != nil {
		_ = old.Close()
		listener = listen(c.t, c.members[id-1].Address)
	}
	accepts := &tls.Config{Certificates: []tls.Certificate{c.named().Certificate}, ClientCAs: testca.Pool(c.ca),
		ClientAuth: tls.RequireAndVerifyClientCert}
	dialer := &tls.Dialer{Config: &tls.Config{Certificates: []tls.Certificate{client.Certificate}, RootCAs: testca.Pool(c.ca)}}
	config := Config{ID: id, Cluster: 1, Dir: filepath.Join(c.dir, fmt.Sprint(id)), Founding: founding,
		Machine: kv.New(kv.DefaultLimits()), Listener: tls.NewListener(listener, accepts),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}}
	for _, change := range changes {
		change(&config)
	}
	s, err := Start(config)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = s.Close() })
	c.servers[id] = s
	return s
}

func (c *tlsCluster) within() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *tlsCluster) add(id core.ReplicaID) {
	c.t.Helper()
	change := core.Change{Operations: []core.Operation{op(confchange.AddVoter, id, c.members[id-1].Address)}}
	if _, err := c.servers[1].SubmitChange(c.within(), change); err != nil {
		c.t.Fatal(err)
	}
}

func (c *tlsCluster) status(id core.ReplicaID) Status {
	c.t.Helper()
	st, err := c.servers[id].Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return st
}

func (c *tlsCluster) awaitVoters(at core.ReplicaID, want ...core.ReplicaID) {
	c.t.Helper()
	for ctx := c.within(); !slices.Equal(c.status(at).Configuration.Voters, want); time.Sleep(5 * time.Millisecond) {
		if ctx.Err() != nil {
			c.t.Fatalf("replica %d does not get the voters %v: %+v", at, want, c.status(at))
		}
	}
}

func (c *tlsCluster) read(at core.ReplicaID) {
	c.t.Helper()
	if _, err := c.servers[at].SubmitRead(c.within(), nil, Linearizable); err != nil {
		c.t.Fatal(err)
	}
}

// wantRefused waits until the status of replica 1 says why a peer does not join.
func (c *tlsCluster) wantRefused(peer core.ReplicaID, why string) {
	c.t.Helper()
	refused := func(k LinkStatus) bool { return k.Peer == peer && strings.Contains(k.Refused, why) }
	for ctx := c.within(); ; time.Sleep(5 * time.Millisecond) {
		links := c.status(1).Links
		switch last := c.status(peer).Last; {
		case last.Index != 0:
			c.t.Fatalf("replica %d has received entry %v", peer, last)
		case slices.ContainsFunc(links, refused):
			return
		case ctx.Err() != nil:
			c.t.Fatalf("no link says %q: %+v", why, links)
		}
	}
}

func TestJoinFailsUntilTheClientCertificateIsRight(t *testing.T) {
	t.Parallel()
	type issue func(*tlsCluster) *testca.Pair
	for name, client := range map[string]struct{ founder, joiner issue }{
		"none names its host":         {(*tlsCluster).nameless, (*tlsCluster).nameless},
		"the joiner's names no host":  {(*tlsCluster).named, (*tlsCluster).nameless},
		"the joiner's has another CA": {(*tlsCluster).named, (*tlsCluster).foreign},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newTLSCluster(t)
			c.start(1, client.founder(c), c.members[:1])
			c.start(2, client.joiner(c), nil)
			c.add(2)
			c.wantRefused(2, "client certificate")

			c.start(2, c.named(), nil)
			c.awaitVoters(1, 1, 2)
		})
	}
}

// The joiner could reach the founder neither now nor after a restart.
func TestJoinFailsIfTheFounderHasAnotherAddress(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	_, port, _ := net.SplitHostPort(c.members[0].Address)
	c.start(1, c.named(), []core.Member{{ID: 1, Address: net.JoinHostPort("localhost", port)}})
	c.start(2, c.named(), nil)
	c.add(2)
	c.wantRefused(2, "does not name the address that replica 1 has")
}

// The joiners can dial every member, so the founder's client certificate is never needed.
func TestJoinSucceedsIfOnlyTheFounderCannotDial(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	c.start(1, c.nameless(), c.members[:1])
	for id := core.ReplicaID(2); id <= 3; id++ {
		c.start(id, c.named(), nil)
		c.add(id)
	}
	c.awaitVoters(2, 1, 2, 3)
	c.awaitVoters(3, 1, 2, 3)

	c.start(2, c.named(), nil)
	_ = c.servers[3].Close()
	c.read(2)
}

func TestFounderWithoutTheListChecksCertificates(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	c.start(2, c.nameless(), nil)
	c.start(3, c.nameless(), nil)
	c.start(1, c.nameless(), c.members)
	c.wantRefused(2, "client certificate")
	c.wantRefused(3, "client certificate")

	c.start(1, c.named(), c.members)
	c.start(2, c.named(), nil)
	c.start(3, c.named(), nil)
	c.awaitVoters(2, 1, 2, 3)
	c.awaitVoters(3, 1, 2, 3)
	_ = c.servers[1].Close()
	c.read(2)
}

// Such a cluster works, although it cannot fail over. It would stop if the followers learned an address to check.
func TestRunningClusterWithWrongCertificatesKeepsWorking(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	hideUnlisted(c.start(2, c.named(), nil))
	c.start(1, c.named(), c.members, foundsWithAMajority)
	c.read(1)
	_ = c.servers[1].Close()

	for range 2 {
		c.start(2, c.nameless(), nil)
		c.start(1, c.nameless(), c.members)
		c.read(1)
		if members := c.status(1).Configuration; members.Index != 0 {
			t.Fatalf("the log has the configuration %v", members.EntryID)
		}
	}

	c.start(1, c.named(), c.members)
	c.awaitVoters(2, 1, 2, 3)
}
