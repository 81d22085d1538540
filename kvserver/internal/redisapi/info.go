package redisapi

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// redisVersion is the version of Redis whose commands and texts these are.
const redisVersion = "7.0.15"

// redisLeader is what Redis calls a server that takes writes. Here, every replica does.
const redisLeader = "master"

// redisServer are the commands about the server.
var redisServer = []redisCommand{
	{name: "command", arity: -1, summary: "All commands", do: (*redisConn).listCommands},
	{name: "command|count", arity: 2, summary: "How many there are", do: (*redisConn).countCommands},
	{name: "command|info", arity: -2, summary: "Some of them", do: (*redisConn).describeCommands},
	{name: "command|docs", arity: -2, summary: "What they do", do: (*redisConn).documentCommands},
	{name: "command|list", arity: 2, summary: "Their names", do: (*redisConn).nameCommands},
	{name: "config", arity: -2, summary: "About settings"},
	{name: "config|get", arity: -3, summary: "Settings as clients of Redis know them", do: (*redisConn).configuration},
	{name: "info", arity: -1, summary: "About this replica and its cluster", do: (*redisConn).info},
	{name: "role", arity: 1, summary: "That of a server that takes writes, as every replica does", do: (*redisConn).role},
	{name: "time", arity: 1, summary: "The clock of this replica", do: (*redisConn).tellTime},
}

func (c *redisConn) nameCommands(_ [][]byte) {
	all := slices.Sorted(maps.Keys(c.face.commands))
	c.out.Array(len(all))
	for _, name := range all {
		c.out.Text(name)
	}
}

var redisSettings = [][2]string{
	{"appendonly", "yes"},
	{"databases", "1"},
	{"maxclients", strconv.Itoa(redisConnsMax)},
	{"maxmemory", "0"},
	{"maxmemory-policy", "noeviction"},
	{"proto-max-bulk-len", strconv.Itoa(kv.ValueBytesMax)},
	{"save", ""},
	{"timeout", "0"},
}

func (c *redisConn) configuration(args [][]byte) {
	var found [][2]string
	for _, s := range redisSettings {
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

func (c *redisConn) role(_ [][]byte) {
	c.out.Array(3)
	c.out.Text(redisLeader)
	c.out.Int(0)
	c.out.Array(0)
}

func (c *redisConn) tellTime(_ [][]byte) {
	now := time.Now()
	c.out.Array(2)
	c.out.Text(strconv.FormatInt(now.Unix(), 10))
	c.out.Text(strconv.Itoa(now.Nanosecond() / 1000))
}

// info says what clients of Redis look for, and what is to be known of the replica.
func (c *redisConn) info(args [][]byte) {
	ctx, cancel := c.context()
	defer cancel()
	s, err := c.face.service.Server.Status(ctx)
	keys := 0
	if err == nil {
		keys, err = c.face.count(ctx)
	}
	if err != nil {
		c.out.Error(redisError(err))
		return
	}
	c.face.mu.Lock()
	clients := len(c.face.conns)
	c.face.mu.Unlock()
	var out strings.Builder
	for _, section := range []struct{ name, text string }{
		{"Server", fmt.Sprintf("redis_version:%s\r\nserver_name:seaworthy\r\nseaworthy_version:%s\r\nredis_mode:standalone\r\nuptime_in_seconds:%d\r\n", redisVersion, buildinfo.Version(), int(time.Since(c.face.started).Seconds()))},
		{"Clients", fmt.Sprintf("connected_clients:%d\r\nmaxclients:%d\r\n", clients, redisConnsMax)},
		{"Persistence", "loading:0\r\naof_enabled:1\r\n"},
		{"Replication", "role:" + redisLeader + "\r\n"},
		{"Raft", fmt.Sprintf("raft_replica:%d\r\nraft_role:%v\r\nraft_term:%d\r\nraft_leader:%d\r\nraft_commit:%d\r\nraft_applied:%d\r\n", s.ID, s.Role, s.Term, s.Leader, s.Commit, s.Applied)},
		{"Keyspace", keyspace(keys)},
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

func keyspace(keys int) string {
	if keys == 0 {
		return ""
	}
	return fmt.Sprintf("db0:keys=%d\r\n", keys)
}
