package httpapi

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
)

// tags is the value of If-Match or If-None-Match (RFC 9110, section 13.1). An entity tag is a key's version.
type tags struct {
	present  bool
	any      bool // "*"
	versions []uint64
}

const tagsMax = 16

func parseTags(q *web.Request, name string) (t tags, err error) {
	lines, present := q.Header[name]
	text := strings.Join(lines, ",")
	if t = (tags{present: present, any: text == "*"}); !present || t.any {
		return t, nil
	}
	for tag := range strings.SplitSeq(text, ",") {
		if tag = strings.TrimSpace(tag); name == "If-None-Match" { // it uses the weak comparison
			tag = strings.TrimPrefix(tag, "W/")
		}
		version, err := strconv.ParseUint(strings.Trim(tag, `"`), 10, 64)
		if err != nil && name == "If-None-Match" && strings.HasPrefix(tag, `"`) {
			continue // a valid tag that no key has
		}
		if err != nil || len(t.versions) == tagsMax {
			return t, web.BadRequest(name + " must be a version, such as that of the ETag")
		}
		t.versions = append(t.versions, version)
	}
	return t, nil
}

// match reports whether the version of an existing key is among the tags.
func (t *tags) match(version uint64) bool { return t.any || slices.Contains(t.versions, version) }

// setVersion sets the ETag to a version.
func setVersion(q *web.Request, version uint64) {
	q.W.Header().Set("ETag", `"`+strconv.FormatUint(version, 10)+`"`)
}

// writeIf executes a put or a delete if the key matches If-Match.
func (h *Handler) writeIf(q *web.Request, c *kv.Command, match tags) error {
	if match.any {
		return h.write(q, guarded(c, kv.Condition{Kind: kv.ConditionExists, Key: c.Key}))
	}
	if len(match.versions) > 1 && q.Header.Get("Session") != "" {
		return web.BadRequest("with a session, If-Match takes one version")
	}
	// A failed attempt has no effect, and reports the key's version. Versions only grow, so each is tried at most once.
	for version, left := match.versions[0], len(match.versions); ; left-- {
		attempt := guarded(c, kv.Condition{Kind: kv.ConditionVersion, Key: c.Key, Version: version})
		if c.Op == kv.OpPut {
			attempt = &kv.Command{Op: kv.OpCompareAndSet, Key: c.Key, Value: c.Value, TTL: c.TTL, Version: version}
		}
		err := h.write(q, attempt)
		e, _ := errors.AsType[*service.Error](err)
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
