package named

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/server"
)

// The name of the Service leads each node to itself, and has one address at which nothing listens.
func TestJoinAsksEveryAddressOfAName(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	hosts := map[string]string{"fd00::a": "a", "fd00::b": "b", "fd00::c": "c"}
	var nodes []*Node[*register]
	for _, name := range []string{"a", "b", "c"} {
		c := w.founder(name, "store:1")
		c.lookUpHost = func(_ context.Context, host string) ([]string, error) {
			if host != "store" {
				t.Errorf("%s has looked up %q, which only its dialer knows", name, host)
			}
			return []string{"fd00::" + name, "fd00::dead", "fd00::a", "fd00::b", "fd00::c"}, nil
		}
		c.Server.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address)
			if host == "store" {
				address = name + ":1"
			}
			if hosts[host] != "" {
				address = hosts[host] + ":1"
			}
			return w.dial(ctx, address)
		}
		nodes = append(nodes, start(t, c))
	}
	wantValue(t, "", nodes...)
}

// A name such as localhost has an address for IPv6, at which the node may not listen.
func TestUnusedAddressOfANameDoesNotDelayASoleFounder(t *testing.T) {
	t.Parallel()
	c := newNetwork(t).config("a", "a", t.TempDir())
	c.Join = []string{"all:1"}
	c.lookUpHost = func(context.Context, string) ([]string, error) { return []string{"unused", "a"}, nil }
	bootstrap(t, c)
}

func TestWildcardAddressesAreNamed(t *testing.T) {
	t.Parallel()
	for _, founders := range [][]string{{"a", "b"}, {"b"}} {
		w := newNetwork(t)
		var nodes []*Node[*register]
		for _, name := range []string{"a", "b"} {
			c := w.founder(name)
			c.Founders = founders
			if name == "a" {
				c.Join = []string{"b:1"}
			}
			c.Server.Address = "[::]:1"
			c.Server.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				return w.dial(ctx, strings.Replace(address, "[::]", name, 1))
			}
			nodes = append(nodes, start(t, c))
		}

		if len(founders) == 1 {
			check(t, nodes[1].Await(patience(t)))
		} else {
			awaitReason(t, nodes[0], `"b" has answered at "b:1", but not at "[::]:1"`)
		}
		awaitReason(t, nodes[0], `"b" advertises "[::]:1", as this node does`)
	}
}

func TestFounderForgetsAClusterThatIsGone(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1", "b:1", "c:1")
	d := start(t, w.founder("d", "a:1"))
	wantValue(t, "old", d)
	w.stop(a, b, c, d)

	// The volumes of c and d are left from an earlier installation.
	a, b = w.restart(a, "a", t.TempDir()), w.restart(b, "b", t.TempDir())
	d = w.restart(d, "d", d.config.Server.Dir)
	awaitReason(t, a, `the cluster of "d"`)
	c = w.restart(c, "c", c.config.Server.Dir)
	awaitReason(t, c, `"a"`)
	w.stop(c, d)

	// All founders are empty now, but d is only silent.
	c = w.restart(c, "c", t.TempDir())
	awaitReason(t, a, "Rescue")
	awaitReason(t, a, "restart this node")

	wantValue(t, "", a, b, c, w.restart(d, "d", t.TempDir()))
}

// ranAlone returns the settings of one of the founders a, b and c, whose directory has a cluster of its own with its name as value.
func (w *network) ranAlone(name string) Config[*register] {
	n := bootstrap(w.t, newConfig(name, w.t.TempDir()))
	submit(w.t, n, name)
	w.stop(n)
	c := w.founder(name, "a:1", "b:1", "c:1")
	c.Server.Dir = n.config.Server.Dir
	return c
}

func TestClustersWithoutAMajorityOfTheFoundersRefuseRequests(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	var logged syncBuffer
	first := w.ranAlone("a")
	first.Server.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	a, follower := start(t, first), start(t, w.founder("d", "a:1", "b:1"))
	wantValue(t, "a", a, follower)

	b := start(t, w.ranAlone("b"))
	for _, n := range []*Node[*register]{a, b, follower} {
		awaitReason(t, n, "serve different clusters")
	}
	awaitLog(t, &logged, `level=ERROR msg="another cluster has this ClusterName`)

	w.stop(b)
	wantValue(t, "a", a, follower, w.restart(b, "b", t.TempDir()))
}

func TestStrayFounderDoesNotStopAHealthyCluster(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	a, b, c := w.cluster("a:1", "b:1", "c:1")
	w.stop(c)
	alone := bootstrap(t, w.config("c", "elsewhere", t.TempDir()))
	w.stop(alone)

	stray := w.restart(c, "c", alone.config.Server.Dir)
	awaitReason(t, stray, "serve different clusters")
	submit(t, b, "new")
	wantValue(t, "new", a, b)
}

// Followers must not take each other for absent, or they would keep asking for other clusters.
func TestAllMembersOfAHealthyClusterHaveMostFounders(t *testing.T) {
	t.Parallel()
	w := newNetwork(t)
	names := []string{"a", "b", "c", "d", "e"}
	var nodes []*Node[*register]
	for _, name := range names {
		c := w.founder(name, "a:1")
		c.Founders = names
		nodes = append(nodes, start(t, c))
	}
	for _, n := range nodes {
		retry(t, n, func(ctx context.Context, s *server.Server) error {
			status, err := s.Status(ctx)
			if err == nil && !n.hasMostFounders(&status) {
				return errors.New(n.config.Name + " lacks a majority of the founders")
			}
			return err
		})
	}
}
