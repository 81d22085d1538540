package httpapi

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// tags is the value of If-Match or If-None-Match (RFC 9110, section 13.1). An entity tag is a key's version.
type tags struct {
	present  bool
	any      bool // "*"
	versions []uint64
}

// tagsMax bounds the versions in the If-Match of a write, because each may cost a log entry.
const tagsMax = 16

// firstTag matches the first element of a list: an entity tag, or a version without quotes.
var firstTag = regexp.MustCompile(`^[ \t,]*(?:(W/)?"([^"]*)"|(W/)?(\d+))[ \t]*(?:,[ \t,]*|$)`)

// parseTags omits the valid tags that match no key: those that are not versions, and in If-Match the weak ones.
func parseTags(q *web.Request, name string) (t tags, err error) {
	lines, present := q.Header[name]
	text := strings.Join(lines, ",")
	if t = (tags{present: present, any: text == "*"}); !present || t.any {
		return t, nil
	}
	for {
		m := firstTag.FindStringSubmatch(text)
		if m == nil {
			return t, web.BadRequest(name + " must be a version, such as that of the ETag")
		}
		version, err := strconv.ParseUint(m[2]+m[4], 10, 64)
		if weak := m[1]+m[3] != ""; err == nil && (!weak || name == "If-None-Match") {
			t.versions = append(t.versions, version)
		}
		if text = text[len(m[0]):]; text == "" {
			return t, nil
		}
	}
}

// match reports whether the version of an existing key is among the tags.
func (t *tags) match(version uint64) bool { return t.any || slices.Contains(t.versions, version) }

// setVersion sets the ETag to a version.
func setVersion(q *web.Request, version uint64) {
	var tag [22]byte
	q.W.Header().Set("Etag", string(append(strconv.AppendUint(append(tag[:0], '"'), version, 10), '"')))
}

// writeIf executes a put or a delete if the key matches If-Match.
func (h *Handler) writeIf(q *web.Request, c *kv.Command, match tags) error {
	if match.any {
		return h.write(q, guarded(c, kv.Condition{Kind: kv.ConditionExists, Key: c.Key}))
	}
	switch n := len(match.versions); {
	case n == 0:
		return node.NewError("conflict", "If-Match has no tag that a key can have: use the ETag, without W/")
	case n > tagsMax:
		return web.BadRequest("If-Match takes at most " + strconv.Itoa(tagsMax) + " versions")
	case n > 1 && q.Header.Get("Session") != "":
		return web.BadRequest("with a session, If-Match takes one version")
	}
	// A failed attempt has no effect, and reports the key's version. Versions only grow, so each is tried at most once.
	for version, left := match.versions[0], len(match.versions); ; left-- {
		attempt := guarded(c, kv.Condition{Kind: kv.ConditionVersion, Key: c.Key, Version: version})
		if c.Op == kv.OpPut {
			attempt = &kv.Command{Op: kv.OpCompareAndSet, Key: c.Key, Value: c.Value, TTL: c.TTL, Version: version}
		}
		err := h.write(q, attempt)
		e, _ := errors.AsType[*node.Error](err)
		if e == nil || e.Code != "conflict" || left == 1 || !match.match(e.Version) {
			return err
		}
		version = e.Version
	}
}

// guarded returns a put or a delete as a transaction with one condition.
func guarded(c *kv.Command, condition kv.Condition) *kv.Command {
	return &kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{condition},
		Writes: []kv.TxnWrite{{Op: c.Op, Key: c.Key, Value: c.Value, TTL: c.TTL}}}
}
