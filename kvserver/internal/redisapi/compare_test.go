package redisapi

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// The replies are those of redis-server 8.8.0, and of valkey-server 9.1.0 for DELIFEQ.
func TestComparisons(t *testing.T) {
	t.Parallel()
	addresses, _, _ := startRedis(t, 1, store.Options{})
	const digestOfB, badDigest = "575a0b1c44d8843f", "-ERR must be exactly 16 hexadecimal characters"
	session := []exchange{
		{"SET k a IFEQ x", "$-1"},
		{`SET k a IFEQ "" GET`, "$-1"},
		{"SET k a IFDEQ abc", "$-1"},
		{"SET k a IFNE x", "+OK"},
		{"SET k b IFNE a GET", "$1 a"},
		{"SET k b IFEQ x GET", "$1 a"},
		{"SET k b IFEQ x IFEQ a EX 500", "+OK"},
		{"SET k b XX IFEQ a", "-ERR syntax error"},
		{"SET k b IFEQ a IFNE c", "-ERR syntax error"},
		{"SET k b IFEQ", "-ERR syntax error"},
		{"DIGEST k", "$16 " + digestOfB},
		{"DIGEST none", "$-1"},
		{"SET k c IFDEQ abc", badDigest},
		{"SET k c IFDNE abc EX 0", "-ERR invalid expire time in 'set' command"},
		{"SET k c IFDNE " + digestOfB, "$-1"},
		{"SET k c IFDEQ 575A0B1C44D8843F KEEPTTL GET", "$1 b"},
		{"PERSIST k", ":1"},
		{"DELEX k IFEQ", "-ERR wrong number of arguments for 'delex' command"},
		{"DELEX k FOO a", "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"},
		{"DELEX k IFDEQ abc", badDigest},
		{"DELEX none IFNE a", ":0"},
		{"DELEX k IFEQ b", ":0"},
		{"DELEX k IFNE c", ":0"},
		{"DELEX k IFDEQ " + digestOfB, ":0"},
		{"DELIFEQ k b", ":0"},
		{"DELEX k ifeq c", ":1"},
		{"MSET k b l b m b n b", "+OK"},
		{"DELEX k IFDEQ " + digestOfB, ":1"},
		{"DELEX l IFNE c", ":1"},
		{"DELIFEQ m b", ":1"},
		{"DELEX n", ":1"},
		{"DELEX n", ":0"},
		{"EXISTS k l m n", ":0"},
	}
	c := testkit.DialRedis(t, addresses[0])
	expectReplies(t, c, session)
	c.Do("BEGIN")
	expectReplies(t, c, session)
}
