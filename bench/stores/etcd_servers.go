package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// store is one side of the comparison with etcd.
type store struct {
	name  string
	start func(*lab, context.Context) (*cluster, error)
	dial  func(address string) (storeClient, error)
}

// stores has etcd, today's kvd, and that of the last release.
var stores = [3]store{
	{"etcd " + version.Version, (*lab).startEtcd, dialEtcd},
	{"`kvd`", (*lab).startKvdLikeEtcd, dialKvd},
	{releaseName, (*lab).startReleaseLikeEtcd, dialKvd},
}

// storeClient is an instance of a store's Go client, with connections of its own.
type storeClient interface {
	put(ctx context.Context, key string) error
	get(ctx context.Context, key string) error
	close()
	featureClient
}

// All keys have the same value, of 256 bytes.
var (
	value        = strings.Repeat("0123456789abcdef", 16)
	valueAsBytes = []byte(value)
)

var errWrongValue = errors.New("a key does not have the value that was written")

// startKvdLikeEtcd gives kvd the timeouts of etcd: a heartbeat every 100 ms, and an election after a second.
func (l *lab) startKvdLikeEtcd(ctx context.Context) (*cluster, error) {
	return l.startKvd(ctx, replicas, "--engine=bbolt", "--heartbeat-ticks=10", "--election-ticks=100")
}

type kvdClient struct{ *client.Client }

func dialKvd(address string) (storeClient, error) {
	c, err := client.New(client.Config{Addresses: []string{address}})
	return kvdClient{c}, err
}

func (c kvdClient) put(ctx context.Context, key string) error {
	_, err := c.Put(ctx, key, valueAsBytes)
	return err
}

func (c kvdClient) get(ctx context.Context, key string) error {
	got, _, err := c.Get(ctx, key)
	if err == nil && string(got) != value {
		return errWrongValue
	}
	return err
}

func (c kvdClient) close() { c.Close() }

type etcdClient struct{ *clientv3.Client }

func dialEtcd(address string) (storeClient, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	return etcdClient{c}, err
}

func (c etcdClient) put(ctx context.Context, key string) error {
	_, err := c.Put(ctx, key, value)
	return err
}

func (c etcdClient) get(ctx context.Context, key string) error {
	r, err := c.Get(ctx, key)
	if err == nil && (len(r.Kvs) != 1 || string(r.Kvs[0].Value) != value) {
		return errWrongValue
	}
	return err
}

func (c etcdClient) close() { _ = c.Close() }

func (l *lab) startEtcd(ctx context.Context) (*cluster, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	leads := func(r *procs.Replica, ctx context.Context) bool {
		text, err := r.Call(ctx, http.MethodGet, "/metrics", "")
		return err == nil && strings.Contains(text, "\netcd_server_is_leader 1")
	}
	return l.start(ctx, replicas, leads, func(all procs.Cluster) {
		var members []string
		for _, r := range all {
			members = append(members, fmt.Sprintf("%d=http://%s", r.ID, r.Peers))
		}
		for _, r := range all {
			r.Args = []string{self, etcdCommand, strconv.Itoa(r.ID), r.Data, r.Peers, r.HTTP, strings.Join(members, ",")}
		}
	})
}

// etcdCommand is the first argument with which this program is a member of etcd.
const etcdCommand = "etcd-member"

// serveEtcd runs a member with etcd's defaults, except that it logs less, until its standard input is closed.
func serveEtcd(args []string) error {
	if len(args) != 5 {
		return errors.New("want a name, a directory, a peer address, a client address and the members")
	}
	peers := []url.URL{{Scheme: "http", Host: args[2]}}
	clients := []url.URL{{Scheme: "http", Host: args[3]}}
	config := embed.NewConfig()
	config.Name = args[0]
	config.Dir = args[1]
	config.ListenPeerUrls = peers
	config.AdvertisePeerUrls = peers
	config.ListenClientUrls = clients
	config.AdvertiseClientUrls = clients
	config.InitialCluster = args[4]
	config.LogLevel = "error"
	if _, err := embed.StartEtcd(config); err != nil {
		return err
	}

	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}
