package redisapi

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Clients count seconds or milliseconds, and the store counts ticks of log time. In what the commands of Redis plan, and in the replies that
// they get, a TTL and a deadline are milliseconds from now on. carryOut translates both.

// redisExpiry are the commands on how long keys live.
var redisExpiry = []redisCommand{
	{name: "ttl", arity: 2, flags: redisReads, keys: oneKey, summary: "For how many seconds a key lives; -1: forever, -2: there is no such key", plan: planGet, answer: answerTTL},
	{name: "pttl", arity: 2, flags: redisReads, keys: oneKey, summary: "TTL in milliseconds", plan: planGet, answer: answerTTL},
	{name: "expiretime", arity: 2, flags: redisReads, keys: oneKey, summary: "When a key ends, in seconds since 1970; -1, -2 as for TTL", plan: planGet, answer: answerTTL},
	{name: "pexpiretime", arity: 2, flags: redisReads, keys: oneKey, summary: "EXPIRETIME in milliseconds", plan: planGet, answer: answerTTL},
	{name: "persist", arity: 2, flags: redisWrites, keys: oneKey, summary: "Let a key live forever", plan: planPersist, answer: answerPersist},
	{name: "expire", arity: -3, flags: redisWrites, keys: oneKey, summary: "Say for how many seconds a key lives; NX, XX, GT, LT: only if it has no end, one, an earlier one, a later one", change: expire},
	{name: "pexpire", arity: -3, flags: redisWrites, keys: oneKey, summary: "EXPIRE in milliseconds", change: expire},
	{name: "expireat", arity: -3, flags: redisWrites, keys: oneKey, summary: "Say when a key ends, in seconds since 1970; options as for EXPIRE", change: expire},
	{name: "pexpireat", arity: -3, flags: redisWrites, keys: oneKey, summary: "EXPIREAT in milliseconds", change: expire},
	{name: "setex", arity: 4, flags: redisWrites, keys: oneKey, summary: "Set a key that lives for so many seconds", plan: planSetEx, answer: answerOK},
	{name: "psetex", arity: 4, flags: redisWrites, keys: oneKey, summary: "SETEX in milliseconds", plan: planSetEx, answer: answerOK},
	{name: "getex", arity: -2, flags: redisWrites, keys: oneKey, summary: "The value of a key; EX, PX, EXAT, PXAT, PERSIST: and say how long it lives", change: getEx},
}

// carryOut runs a command of the store, as recent as clients of Redis expect.
func (c *redisConn) carryOut(ctx context.Context, p *kv.Command) (*kv.Reply, error) {
	tick := c.face.service.Server.Tick()
	limited := func(w kv.TxnWrite) bool { return w.TTL != 0 && w.TTL != kv.KeepTTL }
	if slices.ContainsFunc(p.Writes, limited) {
		ticks := *p
		ticks.Writes = slices.Clone(p.Writes) // the reply to a pipeline needs the others
		for i := range ticks.Writes {
			if w := &ticks.Writes[i]; limited(*w) {
				w.TTL, _ = service.TicksOf(time.Duration(w.TTL)*time.Millisecond, tick) // within bounds
			}
		}
		p = &ticks
	}
	r, err := c.face.service.Commit(ctx, p, service.How{Level: server.Lease, Share: &c.owed})
	if err != nil {
		return nil, err
	}
	for i := range r.Items {
		if it := &r.Items[i]; it.Deadline != 0 {
			it.Deadline = uint64(max(service.TimeLeft(it.Deadline, r.Server.Time, tick).Milliseconds(), 1))
		}
	}
	return &r.Reply, nil
}

// lifetime is a time as a client says it.
type lifetime struct {
	number  []byte // nil: none
	seconds bool
	since   bool // 1970; otherwise from now on
}

// timeUnits are what the options of SET and GETEX, and the commands, take.
var timeUnits = map[string]lifetime{
	"ex": {seconds: true}, "px": {}, "exat": {seconds: true, since: true}, "pxat": {since: true},
	"expire": {seconds: true}, "pexpire": {}, "expireat": {seconds: true, since: true}, "pexpireat": {since: true},
	"setex": {seconds: true}, "psetex": {},
}

// left returns how many milliseconds that is from now on: zero or less if the time is past, which must not be said as such if positive
// is set.
func (l *lifetime) left(command string, positive bool) (ms int64, refused string) {
	n, ok := resp.ParseInt(l.number)
	if !ok {
		return 0, errValueNumber
	}
	now := time.Now().UnixMilli()
	invalid := positive && n <= 0
	if l.seconds {
		invalid = invalid || n > math.MaxInt64/1000 || n < math.MinInt64/1000
		n *= 1000
	}
	if l.since {
		return n - now, refuseTime(command, invalid || n < math.MinInt64+now)
	}
	return n, refuseTime(command, invalid || n > math.MaxInt64-now)
}

func refuseTime(command string, invalid bool) string {
	if invalid {
		return "ERR invalid expire time in '" + command + "' command"
	}
	return ""
}

// lifeMax is the longest time to live, in milliseconds: a hundred years. What is said to live longer lives as long.
const lifeMax = 100 * 365 * 24 * 60 * 60 * 1000

// ttlFor returns the TTL for so many milliseconds, at least one.
func ttlFor(ms int64) uint64 { return uint64(min(ms, lifeMax)) }

func answerTTL(out *resp.Reply, args [][]byte, r *kv.Reply) {
	it := &r.Items[0]
	ms := int64(it.Deadline)
	var short [24]byte
	switch name := string(lower(args[0], &short)); {
	case it.Version == 0:
		out.Int(-2)
	case ms == 0:
		out.Int(-1)
	case name == "pttl":
		out.Int(ms)
	case name == "ttl":
		out.Int((ms + 500) / 1000)
	case name == "expiretime":
		out.Int((time.Now().UnixMilli() + ms + 500) / 1000)
	default:
		out.Int(time.Now().UnixMilli() + ms)
	}
}

func planPersist(p *kv.Command, args [][]byte) string {
	p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpExpire, Key: args[1], When: kv.ExpireIfAny})
	return planGet(p, args)
}

func answerPersist(out *resp.Reply, _ [][]byte, r *kv.Reply) {
	out.Int(oneIf(r.Items[0].Deadline != 0))
}

func oneIf(yes bool) int64 {
	if yes {
		return 1
	}
	return 0
}

func planSetEx(p *kv.Command, args [][]byte) string {
	name := string(lower(args[0], new([24]byte)))
	l := timeUnits[name]
	l.number = args[2]
	ms, refused := l.left(name, true)
	if refused == "" {
		p.Writes = append(p.Writes, kv.TxnWrite{Op: kv.OpPut, Key: args[1], Value: args[3], TTL: ttlFor(ms)})
	}
	return refused
}

// expireOptions are those of EXPIRE: what must be so of the end that the key has.
type expireOptions struct{ none, any, sooner, later bool }

func parseExpire(args [][]byte) (o expireOptions, refused string) {
	for _, a := range args {
		switch string(lower(a, new([24]byte))) {
		case "nx":
			o.none = true
		case "xx":
			o.any = true
		case "gt":
			o.sooner = true
		case "lt":
			o.later = true
		default:
			return o, "ERR Unsupported option " + string(cString(a))
		}
	}
	switch {
	case o.none && (o.any || o.sooner || o.later):
		return o, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case o.sooner && o.later:
		return o, "ERR GT and LT options at the same time are not compatible"
	}
	return o, ""
}

// hold reports whether a key that lives for so many milliseconds, zero: forever, may live for others.
func (o *expireOptions) hold(before uint64, after int64) bool {
	has := before != 0
	return !(o.none && has) && !(o.any && !has) && !(o.sooner && (!has || after <= int64(before))) && !(o.later && has && after >= int64(before))
}

func expire(d *service.Draft, args [][]byte, out *resp.Reply) error {
	name := string(lower(args[0], new([24]byte)))
	o, refused := parseExpire(args[3:])
	l := timeUnits[name]
	l.number = args[2]
	ms := int64(0)
	if refused == "" {
		ms, refused = l.left(name, false)
	}
	if refused != "" {
		out.Error(refused)
		return nil
	}
	_, there, err := d.Get(args[1])
	if err != nil {
		return err
	}
	yes := there && o.hold(d.Left(args[1]), ms)
	out.Int(oneIf(yes))
	if !yes {
		return nil
	}
	return live(d, args[1], ms)
}

// live lets a key that is there live for so many milliseconds, or end now.
func live(d *service.Draft, key []byte, ms int64) error {
	if ms <= 0 {
		return d.Put(key, nil, false)
	}
	d.Expire(key, ttlFor(ms))
	return nil
}

func getEx(d *service.Draft, args [][]byte, out *resp.Reply) error {
	l, persists := lifetime{}, false
	for i := 2; i < len(args); i++ {
		option := string(lower(args[i], new([24]byte)))
		unit, is := timeUnits[option]
		switch {
		case option == "persist" && l.number == nil:
			persists = true
		case is && len(option) <= len("exat") && !persists && i+1 < len(args) && (l.number == nil || l.seconds == unit.seconds && l.since == unit.since):
			i++
			l = unit
			l.number = args[i]
		default:
			out.Error(errSyntax)
			return nil
		}
	}
	value, there, err := d.Get(args[1])
	if err != nil || !there {
		out.Null()
		return err
	}
	if l.number != nil {
		ms, refused := l.left("getex", true)
		if refused != "" {
			out.Error(refused)
			return nil
		}
		out.Bulk(value)
		return live(d, args[1], ms)
	}
	out.Bulk(value)
	if persists && d.Left(args[1]) != 0 {
		d.Expire(args[1], 0)
	}
	return nil
}
