package linearizability

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Describe implements Describer.
func (m KV) Describe(input, output []byte) string {
	var c kv.Command
	var b strings.Builder
	if err := kv.DecodeCommand(input, &c); err != nil {
		fmt.Fprintf(&b, "%v", err)
	} else {
		describeCommand(&b, &c)
	}
	var r kv.Reply
	switch {
	case output == nil:
		b.WriteString(" -> ?")
	case kv.DecodeReply(output, &r) != nil:
		b.WriteString(" -> unreadable reply")
	default:
		b.WriteString(" -> ")
		describeReply(&b, &r)
	}
	return b.String()
}

// DescribeState implements Describer.
func (m KV) DescribeState(state any) string {
	const cellsMax = 16
	v := state.(*kvState)
	s := v.store
	s.goTo(v)
	var b strings.Builder
	fmt.Fprintf(&b, "revision %d {", v.revision)
	n := 0
	for _, slot := range s.sorted {
		x := s.cell(slot)
		if x.version == 0 {
			continue
		}
		n++
		if n > cellsMax {
			b.WriteString(", …")
			break
		}
		if n > 1 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%s=%s%s", short(s.keys[slot]), short(string(x.value)), versionText(x.version))
		deadlineText(&b, x.deadline)
	}
	b.WriteByte('}')
	return b.String()
}

// expected describes what the model would have answered to input.
func (m KV) expected(state any, input []byte) string {
	s := state.(*kvState).store
	if _, ok, err := m.StepAt(state, s.now, input, nil); err != nil {
		return err.Error()
	} else if !ok {
		return "nothing, because the session is closed or unknown, or the serial is old"
	}
	switch s.command.Op {
	case kv.OpRegister:
		return fmt.Sprintf("a session after %d", state.(*kvState).newest)
	case kv.OpCloseSession:
		return kv.StatusSessionUnknown.String()
	}
	r := s.want
	for i := range s.items {
		it := &s.items[i]
		r.Items = append(r.Items, kv.Item{Key: []byte(s.keys[it.slot]), Value: it.cell.value, Version: it.cell.version, Deadline: it.cell.deadline})
	}
	var b strings.Builder
	describeReply(&b, &r)
	return b.String()
}

func describeCommand(b *strings.Builder, c *kv.Command) {
	if c.Session != 0 {
		fmt.Fprintf(b, "s%d#%d ", c.Session, c.Serial)
	}
	b.WriteString(c.Op.String())
	key := short(string(c.Key))
	switch c.Op {
	case kv.OpGet, kv.OpDelete:
		fmt.Fprintf(b, " %s", key)
	case kv.OpPut, kv.OpAppend, kv.OpPutIfAbsent:
		fmt.Fprintf(b, " %s %s", key, short(string(c.Value)))
	case kv.OpIncrement:
		fmt.Fprintf(b, " %s %+d", key, c.Delta)
	case kv.OpCompareAndSet:
		fmt.Fprintf(b, " %s%s %s", key, versionText(c.Version), short(string(c.Value)))
	case kv.OpScan, kv.OpDeleteRange, kv.OpScanPrefix:
		fmt.Fprintf(b, " %s", key)
		if c.Op != kv.OpScanPrefix {
			b.WriteString("..")
			if len(c.End) > 0 {
				b.WriteString(short(string(c.End)))
			}
		}
		if c.Reverse {
			b.WriteString(" reverse")
		}
		if c.Limit != 0 {
			fmt.Fprintf(b, " limit %d", c.Limit)
		}
	case kv.OpExpire:
		fmt.Fprintf(b, " %s %s", key, c.When)
	case kv.OpTxn:
		describeTransaction(b, c)
	}
	ttlText(b, c.TTL)
}

func ttlText(b *strings.Builder, ttl uint64) {
	switch ttl {
	case 0:
	case kv.KeepTTL:
		b.WriteString(" keeping its TTL")
	default:
		fmt.Fprintf(b, " for %d ticks", ttl)
	}
}

// deadlineText writes "(until 5)", in log time, for a key with a deadline.
func deadlineText(b *strings.Builder, deadline uint64) {
	if deadline != 0 {
		fmt.Fprintf(b, "(until %d)", deadline)
	}
}

func describeTransaction(b *strings.Builder, c *kv.Command) {
	for i := range c.Conditions {
		cond := &c.Conditions[i]
		fmt.Fprintf(b, " if %s", short(string(cond.Key)))
		switch cond.Kind {
		case kv.ConditionVersion:
			b.WriteString(versionText(cond.Version))
		case kv.ConditionValue:
			fmt.Fprintf(b, "=%s", short(string(cond.Value)))
		default:
			fmt.Fprintf(b, " %s", cond.Kind)
		}
	}
	for i, key := range c.Reads {
		if i == 0 {
			b.WriteString(" read")
		}
		fmt.Fprintf(b, " %s", short(string(key)))
	}
	for i := range c.Writes {
		w := &c.Writes[i]
		fmt.Fprintf(b, "; %s %s", w.Op, short(string(w.Key)))
		switch w.Op {
		case kv.OpPut, kv.OpAppend:
			fmt.Fprintf(b, " %s", short(string(w.Value)))
		case kv.OpIncrement:
			fmt.Fprintf(b, " %+d", w.Delta)
		case kv.OpExpire:
			fmt.Fprintf(b, " %s", w.When)
		}
		ttlText(b, w.TTL)
	}
}

func describeReply(b *strings.Builder, r *kv.Reply) {
	const itemsMax = 8
	switch {
	case r.Failed != 0 && r.Status == kv.StatusConflict:
		fmt.Fprintf(b, "%s at condition %d", r.Status, r.Failed+1)
	case r.Failed != 0:
		fmt.Fprintf(b, "transaction aborted at write %d: %s", r.Failed+1, statusText(r.Status))
	default:
		b.WriteString(statusText(r.Status))
	}
	if len(r.Value) > 0 {
		fmt.Fprintf(b, " %s", short(string(r.Value)))
	}
	if r.Number != 0 {
		fmt.Fprintf(b, " =%d", r.Number)
	}
	if r.Session != 0 {
		fmt.Fprintf(b, " s%d", r.Session)
	}
	if r.Count != 0 {
		fmt.Fprintf(b, " count %d", r.Count)
	}
	for i := range r.Items {
		if i == itemsMax {
			fmt.Fprintf(b, " … %d more", len(r.Items)-itemsMax)
			break
		}
		it := &r.Items[i]
		fmt.Fprintf(b, " %s=%s%s", short(string(it.Key)), short(string(it.Value)), versionText(it.Version))
		deadlineText(b, it.Deadline)
	}
	if r.More {
		b.WriteString(" and more keys")
	}
	if version := versionText(r.Version); r.Version != 0 && len(r.Value) > 0 {
		b.WriteString(version)
	} else if r.Version != 0 { // "@12" would seem to belong to the word before it
		b.WriteString(", version " + version[1:])
	}
	deadlineText(b, r.Deadline)
}

// statusText describes a status. The name of StatusNotNumber alone would not say what is not a number.
func statusText(s kv.Status) string {
	if s == kv.StatusNotNumber {
		return "the value to increment is not a number"
	}
	return s.String()
}

// versionText returns "@12", or "@?" for a version that is unseen.
func versionText(version uint64) string {
	if version == unseen {
		return "@?"
	}
	return "@" + strconv.FormatUint(version, 10)
}

// short returns s if it is short and plain, otherwise its beginning in quotes.
func short(s string) string {
	const bytesMax = 24
	tail := ""
	if len(s) > bytesMax {
		tail = fmt.Sprintf("…(%d bytes)", len(s))
		s = s[:bytesMax]
	}
	plain := s != ""
	for i := 0; i < len(s); i++ {
		if s[i] <= ' ' || s[i] >= 0x7f || s[i] == '"' {
			plain = false
		}
	}
	if !plain {
		s = strconv.Quote(s)
	}
	return s + tail
}
