package daemon

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A trait is a way in which a setting differs from the usual: one value, from a flag, the environment or the
// configuration file, which is read at the start.
type trait string

const (
	reloads   trait = "reloads"     // SIGHUP applies it
	notInFile trait = "not-in-file" // the configuration file and --print-config lack it
	commaList trait = "comma-list"  // its values are kept as one string, separated by commas
	oneFile   trait = "one-file"    // its file holds a list, so users may try to give several files
	yields    trait = "yields"      // a program's own flag may have its name, because a release allowed that
)

func has(f *pflag.Flag, t trait) bool { return f.Annotations[string(t)] != nil }

// row defines a setting as a flag of f, which also holds its traits.
func row[T any](f *pflag.FlagSet, define func(*T, string, T, string), into *T, name string, value T, usage string, traits ...trait) {
	marks := map[string][]string{}
	for _, t := range traits {
		marks[string(t)] = []string{}
		if t == yields && f.Lookup(name) != nil {
			return
		} else if t == reloads {
			usage += " [reloads]"
		}
	}
	define(into, name, value, usage)
	f.Lookup(name).Annotations = marks
}

// define is the table of settings. The flags, the environment variables, the keys of the configuration file,
// --print-config and the help all follow from it. Most rows fill o.base, so that a reload needs no code for them.
func (o *startOptions) define(f *pflag.FlagSet) {
	c, l, limits := &o.base, &o.base.Limits, core.DefaultLimits()
	*l = limits
	text, texts, boolean, duration, number := f.StringVar, f.StringArrayVar, f.BoolVar, f.DurationVar, f.Uint32Var
	size := func(into *uint64, name string, value uint64, usage string) {
		*into = value
		f.Var((*cli.Size)(into), name, usage)
	}
	row(f, f.Uint64Var, &o.id, "id", 0, "this replica's id: a `number` from 1 up, never reused for another replica")
	row(f, text, &c.Dir, "dir", "", "data `directory`")
	o.app = o.program.Flags(f)
	row(f, text, &c.SnapshotDir, "snapshot-dir", "", "`directory` for this replica's snapshots (default: with the log, in --dir)", yields)
	row(f, text, &o.cluster, "cluster", o.program.Name, "`name` of the cluster: the same on all its replicas, and unique among clusters")
	row(f, texts, &o.members, "member", nil, "a founding member with its peer and client address, as `ID=PEERS,CLIENTS`; repeatable")
	row(f, text, &o.memberFile, "member-file", "", "`file` with more values of --member, one on each line", yields)
	row(f, text, &o.peers, "listen-peers", "", "`address` to listen on for peers (default: from --member)")
	row(f, text, &o.clients, "listen-clients", "", "`address` to listen on for HTTP clients (default: from --member)")
	row(f, text, &o.redis, "listen-redis", "", "`address` to listen on for Redis clients (default: none)")
	row(f, text, &o.files.Cert, "tls-cert", "", "`file` with this replica's TLS certificate, for peers and clients", reloads)
	row(f, text, &o.files.Key, "tls-key", "", "`file` with the certificate's private key", reloads)
	row(f, text, &o.files.CA, "tls-ca", "", "`file` with the certificates of the CAs that sign those of the replicas", reloads, oneFile)
	row(f, text, &o.files.Token, "token-file", "", "`file` with the bearer tokens that clients may present, one on each line", reloads, oneFile)
	row(f, text, &o.files.AdminToken, "admin-token-file", "",
		"`file` with the tokens that may administer the cluster (default: every client may)", reloads, oneFile, yields)
	row(f, texts, &o.allowedHosts, "allow-host", nil, "also serve this host `name` on loopback without a token, as behind a proxy; repeatable")
	row(f, text, &c.Record, "record", "", "record all Raft inputs in this `directory`, for simrun replay; uses up to 3 GiB")
	row(f, text, &o.join, "join", "", "join the running cluster at these client `addresses`, separated by commas", commaList)
	row(f, boolean, &c.ForbidFounding, "forbid-founding", false, "refuse to found a cluster in an empty --dir; set it after the first start")
	row(f, number, &c.ClusterVersionMax, "max-cluster-version", 0,
		"keep the cluster version from rising above this `number`, so that an upgrade can be rolled back", reloads, yields)
	row(f, duration, &c.Tick, "tick", 10*time.Millisecond, "`duration` of a tick; the same on all replicas, and permanent")
	row(f, number, &c.ElectionTicks, "election-ticks", 30, "election timeout in `ticks`; randomized up to twice this value", reloads)
	row(f, number, &c.HeartbeatTicks, "heartbeat-ticks", 5, "heartbeat interval in `ticks`", reloads)
	row(f, number, &c.LeaseDriftPPM, "lease-drift-ppm", 0, "enable lease reads, assuming that clock rates differ by at most this many `ppm`")
	row(f, duration, &c.CompareInterval, "compare-interval", server.DefaultCompareInterval,
		"compare the replicas' states after each `duration`; the same on all replicas, and 0 turns it off")
	row(f, size, &c.SnapshotBytes, "snapshot-bytes", 64<<20, "take a snapshot when the log has grown by this `size`", reloads)
	row(f, duration, &c.SnapshotInterval, "snapshot-interval", 0, "also take a snapshot after this `duration`, if anything has changed", reloads)
	row(f, f.Uint16Var, &o.retainSnapshots, "retain-snapshots", 0,
		"keep this `number` of recent snapshots as backup files, in backups in --snapshot-dir or --dir", reloads)
	row(f, size, &l.TrailingBytes, "trailing-log-bytes", 1<<20,
		"keep at least this `size` of log after a snapshot, for followers that return", reloads)
	row(f, size, &c.LogMemoryBytes, "log-memory-bytes", 0,
		"limit the log in memory to this `size` (default: 160MiB or 2.5 times --snapshot-bytes)", reloads)
	row(f, size, &l.MessageBytes, "batch-bytes", limits.MessageBytes, "maximum `size` of the entries in one message to a peer", reloads)
	row(f, size, &l.InflightBytes, "inflight-bytes", limits.InflightBytes, "maximum `size` of the entries in flight to one peer", reloads)
	row(f, number, &l.InflightMessages, "inflight-messages", limits.InflightMessages, "maximum `number` of messages in flight to one peer", reloads)
	row(f, size, &l.ApplyBytes, "apply-batch-bytes", limits.ApplyBytes, "maximum `size` of the entries that are applied in one batch", reloads)
	row(f, size, &o.chunkBytes, "snapshot-chunk-bytes", uint64(limits.ChunkBytes), "`size` of the chunks in which a snapshot is sent", reloads)
	row(f, size, &l.SnapshotWindowBytes, "snapshot-window-bytes", limits.SnapshotWindowBytes,
		"maximum `size` of the snapshot chunks in flight to one peer", reloads)
	row(f, number, &o.maxClients, "max-clients", 0, "maximum `number` of client connections (default: what the limit on open files leaves)")
	row(f, text, &o.levelName, "log-level", "info", "debug (logs every request), info, warn or error", reloads)
	row(f, text, &o.logFormat, "log-format", "text", "text or json")
	row(f, boolean, &o.profile, "profile", false, "serve pprof profiles under /debug/pprof/")
	row(f, boolean, &o.openToEverybody, "insecure-open-to-everybody", false,
		"allow listening on non-loopback addresses without TLS or a token, and sending the token to them without TLS")
	row(f, text, &o.configFile, "config", "", "TOML `file` with settings named like these flags", notInFile)
	row(f, boolean, &o.print, "print-config", false, "print the effective settings, check them and their files, and exit", notInFile)
}
