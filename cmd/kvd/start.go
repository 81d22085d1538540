package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// startOptions are the flags of kvd start.
type startOptions struct {
	id              uint64
	self            kvserver.Member // as the others know it
	dir, cluster    string
	engine          string
	members         []string
	peers, clients  string
	redis           string
	cert, key, ca   string
	token           string
	record          string
	join            string
	forbidFounding  bool
	openToEverybody bool
	profile         bool

	tick                          time.Duration
	electionTicks, heartbeatTicks uint32
	leaseDriftPPM                 uint32

	levelName, logFormat string
	logLevel             slog.LevelVar
}

// command returns kvd start.
func (o *startOptions) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Run one replica",
		Long: `start runs one replica until it gets a signal. The same flags serve for the first
start and for all later ones. The members are those that found the cluster, the
same for all of them; what becomes of them later is kept in the data directory. A
replica that comes later names itself as the only member, and where to --join.

A founder with an empty directory first asks the others, and exits with code 3 if
one knows it with earlier data. If they cannot be reached it cannot tell, so set
--forbid-founding once the cluster exists.

Every flag may also come from the environment (KVD_LISTEN_PEERS for
--listen-peers; several members with spaces between them) or from a TOML file
(--config). Flags go first, then the environment, then the file. SIGHUP has them
read again: log-level, token-file and the ticks count at once.`,
		Example: `  kvd start --id 1 --dir /var/lib/kvd \
    --member 1=10.0.0.1:7000,10.0.0.1:8000 \
    --member 2=10.0.0.2:7000,10.0.0.2:8000 \
    --member 3=10.0.0.3:7000,10.0.0.3:8000

  kvd start --id 4 --dir /var/lib/kvd --member 4=10.0.0.4:7000,10.0.0.4:8000 \
    --join 10.0.0.1:8000,10.0.0.2:8000`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := layered(cmd); err != nil {
				return usageError{err}
			}
			if print, _ := cmd.Flags().GetBool(printFlag); print {
				return printSettings(cmd, cmd.OutOrStdout())
			}
			c, err := o.config()
			if err != nil {
				return usageError{err}
			}
			creds, err1 := loadCredentials(o.cert, o.key, o.ca)
			token, err2 := readToken(o.token)
			logger, err3 := o.logger(cmd.ErrOrStderr())
			if err := errors.Join(err1, err2, err3); err != nil {
				return usageError{err}
			}
			again := make(chan os.Signal, 1)
			signal.Notify(again, syscall.SIGHUP)
			defer signal.Stop(again)
			p, err := launch(c, o.engine, o.peers, o.clients, o.redis, creds, token, o.profile, logger)
			if err != nil {
				return err
			}
			logger.Info("this replica runs", "replica", c.ID, "version", buildinfo.Version(), "peers", o.peers, "clients", o.clients, "redis", o.redis)
			if o.join != "" {
				switch err := p.join(cmd.Context(), o.join, o.self, creds, token, logger); {
				case cmd.Context().Err() != nil:
					return p.shutdown()
				case err != nil:
					return errors.Join(err, p.kill())
				}
			}
			return o.serve(cmd, p, again, logger)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.id, "id", 0, "this replica's `number`, which no other replica ever gets")
	f.StringVar(&o.dir, "dir", "", "data `directory`")
	f.StringVar(&o.engine, "engine", memory, "`where` the keys are: btree, in memory, or bbolt, in a file, for stores larger than that")
	f.StringVar(&o.cluster, "cluster", "kvd", "`name` of the cluster, the same for all replicas and no other cluster")
	f.StringArrayVar(&o.members, "member", nil, "a founding member: `ID=PEERS,CLIENTS`, its addresses for peers and for clients")
	f.StringVar(&o.peers, "listen-peers", "", "`address` to listen on for peers (default: that of the member)")
	f.StringVar(&o.clients, "listen-clients", "", "`address` to listen on for clients (default: that of the member)")
	f.StringVar(&o.redis, "listen-redis", "", "`address` to listen on for clients of Redis (default: none)")
	f.StringVar(&o.cert, "tls-cert", "", "`file` with this replica's certificate, for peers and clients; read again when it changes")
	f.StringVar(&o.key, "tls-key", "", "`file` with its key")
	f.StringVar(&o.ca, "tls-ca", "", "`file` with the authority that the certificates of all replicas come from")
	f.StringVar(&o.token, "token-file", "", "`file` with the token that clients must know")
	f.StringVar(&o.record, "record", "", "`directory` for recordings of all that this replica is told, for simrun replay; up to 3 GiB")
	f.StringVar(&o.join, "join", "", "`addresses` for clients of replicas of a cluster that runs, to become a member there")
	f.BoolVar(&o.forbidFounding, "forbid-founding", false, "refuse to found a cluster in an empty --dir; set it after the first start")
	f.DurationVar(&o.tick, "tick", 10*time.Millisecond, "unit of `time`, the same for all replicas")
	f.Uint32Var(&o.electionTicks, "election-ticks", 30, "after `ticks` without a leader, up to twice as many, there is an election")
	f.Uint32Var(&o.heartbeatTicks, "heartbeat-ticks", 5, "how often a leader is heard, in `ticks`")
	f.Uint32Var(&o.leaseDriftPPM, "lease-drift-ppm", 0, "allow reads by lease, if no clock goes faster than another by more than so many `millionths`")
	f.StringVar(&o.levelName, "log-level", "info", "debug (with each request), info, warn or error")
	f.StringVar(&o.logFormat, "log-format", "text", "text or json")
	f.BoolVar(&o.profile, "profile", false, "let clients look at memory and processor time, below /debug/pprof/")
	f.BoolVar(&o.openToEverybody, "insecure-open-to-everybody", false, "listen on addresses that others can reach, without TLS or a token")
	f.String(configFlag, "", "TOML `file` with settings named like these flags")
	f.Bool(printFlag, false, "print the settings that count in the end, and do nothing")
	return cmd
}

// serve runs until a signal comes, or the replica fails. Others have the settings read again.
func (o *startOptions) serve(cmd *cobra.Command, p *process, again <-chan os.Signal, logger *slog.Logger) error {
	go func() {
		if !p.ready(cmd.Context()) && cmd.Context().Err() == nil {
			logger.Warn("there is no leader yet, or much to catch up with; this replica waits")
		}
		notify("READY=1")
	}()
	for {
		select {
		case <-again:
			notify("RELOADING=1")
			if err := o.reload(cmd.Context(), cmd, p, logger); err != nil {
				logger.Error("the settings stay as they were", "error", err)
			}
			notify("READY=1")
		case <-cmd.Context().Done():
			notify("STOPPING=1")
			logger.Info("stopping; a second signal ends this at once")
			return p.shutdown()
		case <-p.replica.Done():
			return errors.Join(p.replica.Err(), p.kill())
		}
	}
}

func (o *startOptions) level() (level slog.Level, err error) {
	if err = level.UnmarshalText([]byte(o.levelName)); err != nil {
		err = fmt.Errorf("--log-level %s: want debug, info, warn or error", o.levelName)
	}
	return level, err
}

func (o *startOptions) logger(to io.Writer) (*slog.Logger, error) {
	level, err := o.level()
	o.logLevel.Set(level)
	how := &slog.HandlerOptions{Level: &o.logLevel}
	switch o.logFormat {
	case "text":
		return slog.New(slog.NewTextHandler(to, how)), err
	case "json":
		return slog.New(slog.NewJSONHandler(to, how)), err
	}
	return nil, fmt.Errorf("--log-format %s: want text or json", o.logFormat)
}

func (o *startOptions) config() (c server.Config, err error) {
	c = server.Config{ID: core.ReplicaID(o.id), Dir: o.dir, Record: o.record, Tick: o.tick, ForbidFounding: o.forbidFounding,
		ElectionTicks: o.electionTicks, HeartbeatTicks: o.heartbeatTicks, LeaseDriftPPM: o.leaseDriftPPM}
	if c.ID == 0 {
		return c, errors.New("--id is missing: a number from 1 on, one for each replica")
	}
	if c.Dir == "" {
		return c, errors.New("--dir is missing")
	}
	if _, there := engines[o.engine]; !there {
		return c, fmt.Errorf("--engine %s: want %s", o.engine, strings.Join(slices.Sorted(maps.Keys(engines)), " or "))
	}
	c.Cluster = clusterID(o.cluster)
	if o.electionTicks <= o.heartbeatTicks || o.heartbeatTicks == 0 || o.tick <= 0 {
		return c, errors.New("--tick, --election-ticks, --heartbeat-ticks: a leader must be heard several times in an election timeout")
	}
	for _, text := range o.members {
		m, err := parseMember(text)
		if err != nil {
			return c, err
		}
		if slices.ContainsFunc(c.Founding, func(o core.Member) bool { return o.ID == m.ID }) {
			return c, fmt.Errorf("--member: %d is there twice", m.ID)
		}
		c.Founding = append(c.Founding, m)
		if peers, clients := server.SplitAddress(m.Address); m.ID == c.ID {
			o.peers, o.clients = cmp.Or(o.peers, peers), cmp.Or(o.clients, clients)
			o.self = kvserver.Member{ID: m.ID, Address: peers, Client: clients, Cluster: kvserver.ClusterText(c.Cluster)}
		}
	}
	if o.join != "" {
		if len(c.Founding) != 1 || o.self.ID == 0 {
			return c, fmt.Errorf("--join: say with one --member %d=HOST:PORT,HOST:PORT where the others find this replica", c.ID)
		}
		c.Founding = nil
	}
	for _, l := range []struct{ flag, address string }{{"--listen-peers", o.peers}, {"--listen-clients", o.clients}, {"--listen-redis", o.redis}} {
		if l.address == "" && l.flag == "--listen-redis" {
			continue
		}
		if l.address == "" {
			return c, fmt.Errorf("%s is missing: this replica is none of the members", l.flag)
		}
		if !isLoopback(l.address) && (o.cert == "" || o.token == "") && !o.openToEverybody {
			return c, fmt.Errorf("%s: others can reach %s, and could read and change everything; give --tls-cert, --tls-key, --tls-ca and --token-file or, on a network that you trust, --insecure-open-to-everybody", l.flag, l.address)
		}
	}
	return c, nil
}

// clusterID turns a name into the number that keeps clusters apart.
func clusterID(name string) core.ClusterID {
	return core.ClusterID(digest.Finish(digest.Bytes(1, []byte(name))) | 1)
}

// parseMember reads ID=PEERS,CLIENTS.
func parseMember(text string) (m core.Member, err error) {
	id, addresses, _ := strings.Cut(text, "=")
	peers, clients, _ := strings.Cut(addresses, ",")
	n, err := strconv.ParseUint(id, 10, 64)
	_, _, err1 := net.SplitHostPort(peers)
	_, _, err2 := net.SplitHostPort(clients)
	if err = errors.Join(err, err1, err2); err != nil || n == 0 {
		return m, fmt.Errorf("--member %s: want ID=HOST:PORT,HOST:PORT", text)
	}
	return core.Member{ID: core.ReplicaID(n), Address: peers + " " + clients}, nil
}

// isLoopback reports whether only this machine can reach an address.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// quiet is a logger for a cluster whose replicas are stopped on purpose.
func quiet() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
}
