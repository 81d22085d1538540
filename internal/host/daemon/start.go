package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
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
	"github.com/seaworthy-raft/seaworthy/internal/address"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/failover"
	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/server"
)

// startOptions holds the flags of the command start.
type startOptions struct {
	program *Program
	app     App

	id              uint64
	self            node.Member // this replica's advertised addresses
	dir, cluster    string
	members         []string
	peers, clients  string
	redis           string
	cert, key, ca   string
	token           string
	allowedHosts    []string
	record          string
	join            string
	forbidFounding  bool
	openToEverybody bool
	profile         bool

	tick                          time.Duration
	electionTicks, heartbeatTicks uint32
	leaseDriftPPM                 uint32
	compareInterval               time.Duration

	tuning tuning

	levelName, logFormat string
	logLevel             slog.LevelVar
}

// command returns the command start.
func (o *startOptions) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Run one replica",
		Long: o.program.expand(`start runs one replica until it receives SIGINT or SIGTERM. Use the same flags for the
first start and for all later ones.

To found (bootstrap) a cluster, give every founder the same --member flags. Later
membership changes are kept in the data directory, and the log says where they differ
from the flags. To add a replica to a running cluster, give it one --member for itself,
and --join.

--member gives the addresses at which others reach a replica; to listen on different
ones, such as 0.0.0.0, use --listen-peers and --listen-clients. To move replicas,
restart them with the new addresses in --member and --join.

A founder with an empty directory first contacts the other founders, and exits with
code 3 if one of them knows that it had data before. It cannot detect that while they
are unreachable, so set --forbid-founding once the cluster exists.

Every flag can also be set in the environment ($ENV_LISTEN_PEERS for --listen-peers;
separate members with spaces) or in a TOML file (--config). Flags override the
environment, which overrides the file. SIGHUP reloads log-level, election-ticks,
heartbeat-ticks and the TLS and token files; other settings need a restart. Those files
are also reloaded whenever they change.`),
		Example: o.program.expand(`  $name start --id 1 --dir /var/lib/$name \
    --member 1=10.0.0.1:7000,10.0.0.1:8000 \
    --member 2=10.0.0.2:7000,10.0.0.2:8000 \
    --member 3=10.0.0.3:7000,10.0.0.3:8000

  $name start --id 4 --dir /var/lib/$name --member 4=10.0.0.4:7000,10.0.0.4:8000 \
    --join 10.0.0.1:8000,10.0.0.2:8000`),
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.program.loadSettings(cmd); err != nil {
				return cli.Usage(err)
			}
			if print, _ := cmd.Flags().GetBool(printFlag); print {
				return o.printConfig(cmd)
			}
			c, setup, err := o.prepare(cmd.ErrOrStderr())
			if err != nil {
				return cli.Usage(err)
			}
			if run := embedder(cmd.Context()); run != nil {
				run(setup, o.app)
				return nil
			}
			if err := checkJoinable(c.Dir, o.self.Client, splitList(o.join)); err != nil {
				return err
			}
			hangup := make(chan os.Signal, 1)
			signal.Notify(hangup, syscall.SIGHUP)
			defer signal.Stop(hangup)
			logger := setup.Logger
			p, err := Launch(c, setup, o.app)
			if err != nil {
				return err
			}
			logger.Info("this replica runs", "replica", c.ID, "version", buildinfo.Version(), "peers", o.peers, "clients", o.clients, "redis", o.redis)
			if o.join != "" {
				switch err := p.join(cmd.Context(), o.self, splitList(o.join), logger); {
				case cmd.Context().Err() != nil:
					return p.shutdown()
				case err != nil:
					return p.abort(err)
				}
			}
			go p.relocate(cmd.Context(), o.self, splitList(o.join), logger)
			return o.serve(cmd, p, hangup, logger)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&o.id, "id", 0, "this replica's id: a `number` from 1 up, never reused for another replica")
	f.StringVar(&o.dir, "dir", "", "data `directory`")
	o.app = o.program.Flags(f)
	f.StringVar(&o.cluster, "cluster", o.program.Name, "`name` of the cluster: the same on all its replicas, and unique among clusters")
	f.StringArrayVar(&o.members, "member", nil,
		"a founding member with its peer and client address, as `ID=PEERS,CLIENTS`; repeatable")
	f.StringVar(&o.peers, "listen-peers", "", "`address` to listen on for peers (default: from --member)")
	f.StringVar(&o.clients, "listen-clients", "", "`address` to listen on for HTTP clients (default: from --member)")
	f.StringVar(&o.redis, "listen-redis", "", "`address` to listen on for Redis clients (default: none)")
	f.StringVar(&o.cert, "tls-cert", "", "`file` with this replica's TLS certificate, for peers and clients; reloaded when it changes")
	f.StringVar(&o.key, "tls-key", "", "`file` with the certificate's private key")
	f.StringVar(&o.ca, "tls-ca", "", "`file` with the certificates of the CAs that sign those of the replicas")
	f.StringVar(&o.token, "token-file", "", "`file` with the bearer tokens that clients may present, one on each line")
	f.StringArrayVar(&o.allowedHosts, "allow-host", nil,
		"also serve this host `name` on loopback without a token, as behind a proxy; repeatable")
	f.StringVar(&o.record, "record", "",
		"record all Raft inputs in this `directory`, for simrun replay; uses up to 3 GiB")
	f.StringVar(&o.join, "join", "", "join the running cluster at these client `addresses`, separated by commas")
	f.BoolVar(&o.forbidFounding, "forbid-founding", false,
		"refuse to found a cluster in an empty --dir; set it after the first start")
	f.DurationVar(&o.tick, "tick", 10*time.Millisecond, "`duration` of a tick; the same on all replicas, and permanent")
	f.Uint32Var(&o.electionTicks, "election-ticks", 30,
		"election timeout in `ticks`; randomized up to twice this value")
	f.Uint32Var(&o.heartbeatTicks, "heartbeat-ticks", 5, "heartbeat interval in `ticks`")
	f.Uint32Var(&o.leaseDriftPPM, "lease-drift-ppm", 0,
		"enable lease reads, assuming that clock rates differ by at most this many `ppm`")
	f.DurationVar(&o.compareInterval, "compare-interval", server.DefaultCompareInterval,
		"compare the replicas' states after each `duration`; the same on all replicas, and 0 turns it off")
	o.tuning.addFlags(f)
	f.StringVar(&o.levelName, "log-level", "info", "debug (logs every request), info, warn or error")
	f.StringVar(&o.logFormat, "log-format", "text", "text or json")
	f.BoolVar(&o.profile, "profile", false, "serve pprof profiles under /debug/pprof/")
	f.BoolVar(&o.openToEverybody, "insecure-open-to-everybody", false,
		"allow listening on non-loopback addresses without TLS or a token")
	f.String(configFlag, "", "TOML `file` with settings named like these flags")
	f.Bool(printFlag, false, "print the effective settings, check them and their files, and exit")
	readDecimal(f)
	return cmd
}

// prepare checks all settings, and reads the files that they name.
func (o *startOptions) prepare(log io.Writer) (c server.Config, setup *Setup, err error) {
	c, err = o.config()
	logger, loggerErr := o.logger(log)
	if err = errors.Join(err, loggerErr); err == nil {
		setup, err = o.setup(logger)
	}
	return c, setup, err
}

// printConfig prints the settings, even if they are invalid, and then returns what is wrong with them.
func (o *startOptions) printConfig(cmd *cobra.Command) error {
	if err := printSettings(cmd, cmd.OutOrStdout()); err != nil {
		return err
	}
	_, setup, err := o.prepare(io.Discard)
	if err == nil {
		err = setup.Secrets.Status().Problem
	}
	if err != nil {
		return cli.Usage(err)
	}
	return nil
}

// serve runs until a stop signal arrives or the replica fails. SIGHUP reloads the settings.
func (o *startOptions) serve(cmd *cobra.Command, p *Process, hangup <-chan os.Signal, logger *slog.Logger) error {
	go func() {
		if !p.ready(cmd.Context()) && cmd.Context().Err() == nil {
			logger.Warn("not ready yet: there is no leader, or this replica is still catching up")
		}
		notify("READY=1")
	}()
	for {
		select {
		case <-hangup:
			notify("RELOADING=1")
			if err := o.reload(cmd.Context(), cmd, p, logger); err != nil {
				logger.Error("the reload has failed for some settings, which keep their values", "error", err)
			}
			notify("READY=1")
		case <-cmd.Context().Done():
			notify("STOPPING=1")
			logger.Info("stopping; send a second signal to exit immediately")
			return p.shutdown()
		case <-p.Replica.Done():
			return errors.Join(p.Replica.Err(), p.Kill())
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
	opts := &slog.HandlerOptions{Level: &o.logLevel}
	switch o.logFormat {
	case "text":
		return slog.New(slog.NewTextHandler(to, opts)), err
	case "json":
		return slog.New(slog.NewJSONHandler(to, opts)), err
	}
	return nil, fmt.Errorf("--log-format %s: want text or json", o.logFormat)
}

func (o *startOptions) config() (c server.Config, err error) {
	c = server.Config{ID: core.ReplicaID(o.id), Dir: o.dir, Record: o.record, Tick: o.tick, ForbidFounding: o.forbidFounding,
		ElectionTicks: o.electionTicks, HeartbeatTicks: o.heartbeatTicks, LeaseDriftPPM: o.leaseDriftPPM,
		CompareInterval: o.compareInterval}
	if c.ID == 0 {
		return c, errors.New("--id is missing: give each replica its own number, from 1 up")
	}
	if c.Dir == "" {
		return c, errors.New("--dir is missing")
	}
	if err := o.app.Check(); err != nil {
		return c, err
	}
	if o.compareInterval < 0 {
		return c, errors.New("--compare-interval must not be negative")
	}
	c.Cluster = clusterID(o.cluster)
	if o.electionTicks/3 < o.heartbeatTicks || o.electionTicks > 1<<20 || o.heartbeatTicks == 0 || o.tick <= 0 {
		return c, errors.New("--tick, --election-ticks, --heartbeat-ticks: all must be positive, " +
			"and the election timeout must be at least 3 heartbeat intervals and at most 1048576 ticks")
	}
	if err := o.tuning.apply(&c); err != nil {
		return c, err
	}
	for _, text := range o.members {
		m, err := parseMember(text)
		// Addresses that an older build has accepted must not prevent a restart. A lone replica may listen on any port.
		anyPort := len(o.members) == 1 && o.join == "" && strings.HasPrefix(m.Address, "127.0.0.1:0 ")
		if err == nil && !hasReplica(o.dir) && !anyPort {
			err = checkMember(m, c.Founding)
		}
		if err != nil {
			return c, err
		}
		if slices.ContainsFunc(c.Founding, func(o core.Member) bool { return o.ID == m.ID }) {
			return c, fmt.Errorf("--member: %d is given twice", m.ID)
		}
		c.Founding = append(c.Founding, m)
		if peers, clients := server.SplitAddress(m.Address); m.ID == c.ID {
			c.Address = m.Address
			o.peers, o.clients = cmp.Or(o.peers, peers), cmp.Or(o.clients, clients)
			o.self = node.Member{ID: m.ID, Address: peers, Client: clients,
				Cluster: node.ClusterText(c.Cluster)}
		}
	}
	if o.join != "" {
		if len(c.Founding) != 1 || o.self.ID == 0 {
			return c, fmt.Errorf("--join needs exactly one --member %d=HOST:PORT,HOST:PORT, with this replica's addresses", c.ID)
		}
		c.Founding = nil
		if _, err := failover.New(failover.Config{Addresses: splitList(o.join)}); err != nil {
			return c, fmt.Errorf("--join: %w", err)
		}
	}
	listeners := []struct{ flag, address string }{
		{"--listen-peers", o.peers}, {"--listen-clients", o.clients}, {"--listen-redis", o.redis}}
	for i, l := range listeners {
		if l.address == "" && l.flag == "--listen-redis" {
			continue
		}
		if l.address == "" {
			return c, fmt.Errorf("%s is missing: this replica is not listed in --member", l.flag)
		}
		_, portText, err := net.SplitHostPort(l.address)
		if err != nil {
			return c, fmt.Errorf("%s %s: want HOST:PORT", l.flag, l.address)
		}
		port, err := net.LookupPort("tcp", portText)
		if err != nil {
			return c, fmt.Errorf("%s %s: want a port from 0 to 65535", l.flag, l.address)
		}
		for _, earlier := range listeners[:i] {
			if port != 0 && address.Same(earlier.address, l.address) {
				return c, fmt.Errorf("%s and %s are both %s: give each its own port", earlier.flag, l.flag, l.address)
			}
		}
		if !address.IsLoopback(l.address) && (o.cert == "" || o.token == "") && !o.openToEverybody {
			return c, fmt.Errorf("%s: others can reach %s, and could read and change everything; "+
				"give --tls-cert, --tls-key, --tls-ca and --token-file or, on a network that you trust, "+
				"--insecure-open-to-everybody", l.flag, l.address)
		}
	}
	return c, nil
}

// clusterID derives the cluster ID from its name.
func clusterID(name string) core.ClusterID {
	return core.ClusterID(digest.Finish(digest.Bytes(1, []byte(name))) | 1)
}

// parseMember parses ID=PEERS,CLIENTS.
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

// checkMember returns an error unless others can dial the addresses of m, and no earlier member has them.
func checkMember(m core.Member, earlier []core.Member) error {
	var taken []string
	for _, e := range earlier {
		if e.ID != m.ID {
			taken = append(taken, strings.Fields(e.Address)...)
		}
	}
	peers, clients := server.SplitAddress(m.Address)
	err := address.CheckNew(taken, peers, clients)
	if err != nil && (address.IsWildcard(peers) || address.IsWildcard(clients)) {
		err = fmt.Errorf("%w; a wildcard belongs in --listen-peers or --listen-clients", err)
	}
	if err != nil {
		return fmt.Errorf("--member %d: %w", m.ID, err)
	}
	return nil
}

// quiet returns a logger that shows only errors, for a cluster whose replicas are stopped on purpose.
func quiet() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
}
