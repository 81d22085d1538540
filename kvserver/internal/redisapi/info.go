package redisapi

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// redisVersion is the version of Redis whose commands and replies this package follows.
const redisVersion = "7.0.15"

// redisLeader is the Redis role of a server that accepts writes, as every replica does.
const redisLeader = "master"

// serverCommands concern the server.
var serverCommands = []command{
	{name: "command", arity: -1, summary: "Describe all commands", do: (*clientConn).listCommands},
	{name: "command|count", arity: 2, summary: "Return the number of commands", do: (*clientConn).countCommands},
	{name: "command|info", arity: -2, summary: "Describe the given commands", do: (*clientConn).describeCommands},
	{name: "command|docs", arity: -2, summary: "Return the summaries of commands", do: (*clientConn).documentCommands},
	{name: "command|list", arity: 2, summary: "Return the names of all commands", do: (*clientConn).nameCommands},
	{name: "config", arity: -2, summary: "Read settings"},
	{name: "config|get", arity: -3,
		summary: "Return the settings that Redis clients commonly ask for", do: (*clientConn).configuration},
	{name: "info", arity: -1, summary: "Describe this replica and its cluster", do: (*clientConn).info},
	{name: "role", arity: 1,
		summary: "Return the role of a writable server, since every replica accepts writes", do: (*clientConn).role},
	{name: "time", arity: 1, flags: flagInScript, summary: "Return this replica's clock", do: (*clientConn).currentTime},
}

func (c *clientConn) nameCommands(_ [][]byte) {
	all := slices.Sorted(maps.Keys(c.server.commands))
	c.out.Array(len(all))
	for _, name := range all {
		c.out.Text(name)
	}
}

var configValues = [][2]string{
	{"appendonly", "yes"},
	{"databases", "1"},
	{"maxclients", strconv.Itoa(connsMax)},
	{"maxmemory-policy", "noeviction"},
	{"proto-max-bulk-len", strconv.Itoa(kv.ValueBytesMax)},
	{"save", ""},
	{"timeout", "0"},
}

func (c *clientConn) configuration(args [][]byte) {
	var found [][2]string
	for _, s := range append(slices.Clip(configValues), [2]string{"maxmemory", fmt.Sprint(c.server.service.Quota())}) {
		if slices.ContainsFunc(args[2:], func(a []byte) bool { return matches([]byte(strings.ToLower(string(a))), []byte(s[0])) }) {
			found = append(found, s)
		}
	}
	c.out.Map(len(found))
	for _, s := range found {
		c.out.Text(s[0])
		c.out.Text(s[1])
	}
}

func (c *clientConn) role(_ [][]byte) {
	c.out.Array(3)
	c.out.Text(redisLeader)
	c.out.Int(0)
	c.out.Array(0)
}

func (c *clientConn) currentTime(_ [][]byte) {
	now := time.Now()
	c.out.Array(2)
	c.out.Text(strconv.FormatInt(now.Unix(), 10))
	c.out.Text(strconv.Itoa(now.Nanosecond() / 1000))
}

// info implements INFO, with the fields that Redis clients expect and a section on Raft.
func (c *clientConn) info(args [][]byte) {
	ctx, cancel := c.context()
	defer cancel()
	s, err := c.server.service.Server.Status(ctx)
	var usage kv.Usage
	var deadlines []uint64
	if err == nil {
		usage, deadlines, err = c.server.measure(ctx, ttlSamples)
	}
	if err != nil {
		c.out.Error(errorReply(err))
		return
	}
	c.server.mu.Lock()
	clients := len(c.server.conns)
	c.server.mu.Unlock()
	var out strings.Builder
	for _, section := range []struct{ name, text string }{
		{"Server", fmt.Sprintf("redis_version:%s\r\nserver_name:seaworthy\r\nseaworthy_version:%s\r\nredis_mode:standalone\r\nuptime_in_seconds:%d\r\n", redisVersion, buildinfo.Version(), int(time.Since(c.server.started).Seconds()))},
		{"Clients", fmt.Sprintf("connected_clients:%d\r\nmaxclients:%d\r\n", clients, connsMax)},
		{"Memory", fmt.Sprintf("used_memory:%d\r\nmaxmemory:%d\r\nmaxmemory_policy:noeviction\r\n", usage.Bytes,
			c.server.service.Quota())},
		{"Persistence", "loading:0\r\naof_enabled:1\r\n"},
		{"Replication", "role:" + redisLeader + "\r\n"},
		{"Raft", fmt.Sprintf("raft_replica:%d\r\nraft_role:%v\r\nraft_term:%d\r\nraft_leader:%d\r\nraft_commit:%d\r\nraft_applied:%d\r\n", s.ID, s.Role, s.Term, s.Leader, s.Commit, s.Applied)},
		{"Keyspace", c.keyspace(&usage, deadlines, s.Clock)},
	} {
		if wanted := func(a []byte) bool {
			return strings.EqualFold(string(a), section.name) || slices.Contains([]string{"all", "default", "everything"}, strings.ToLower(string(a)))
		}; len(args) > 1 && !slices.ContainsFunc(args[1:], wanted) {
			continue
		}
		if out.Len() > 0 {
			out.WriteString("\r\n")
		}
		out.WriteString("# " + section.name + "\r\n" + section.text)
	}
	c.out.Text(out.String())
}

// ttlSamples is the number of keys from which INFO estimates the average time to live.
const ttlSamples = 256

// keyspace formats the section of that name. deadlines is a sample, and now the log time.
func (c *clientConn) keyspace(u *kv.Usage, deadlines []uint64, now uint64) string {
	if u.Keys == 0 {
		return ""
	}
	var sum int64
	for _, deadline := range deadlines {
		sum += c.server.service.TimeLeft(deadline, now).Milliseconds()
	}
	return fmt.Sprintf("db0:keys=%d,expires=%d,avg_ttl=%d\r\n", u.Keys, u.Expiring, sum/int64(max(len(deadlines), 1)))
}
