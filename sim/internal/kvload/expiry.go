package kvload

import "github.com/seaworthy-raft/seaworthy/kv"

// Some keys expire. What that means at each log time, the model knows; logtime.go holds log time to the clocks. So a key that goes
// too early is found by one of the two, and one that stays too long by a drill: only an idle cluster, in which no client brings time,
// has to let it go by itself.

// ttlTicksMax is the longest time to live that is drawn: it ends in most runs.
const ttlTicksMax = 4096

// perhapsExpires gives the keys that the command writes a deadline, sometimes, or changes the one that they have. Its decisions are in a
// stream of their own.
func (k *caller) maybeExpire() {
	c, t := &k.command, &k.edge.turn
	const writesMax = 4 // those with more go to other bounds
	if k.w.s.Deadlines == 0 || t.edge && (c.Op != kv.OpTxn || len(c.Writes) > writesMax) ||
		!k.source.Chance(k.expiry, uint32(k.w.s.Deadlines), 100) {
		return
	}
	switch c.Op {
	case kv.OpPut, kv.OpPutIfAbsent, kv.OpCompareAndSet:
		c.TTL = k.ttl(kv.KeepTTL)
	case kv.OpDelete, kv.OpAppend, kv.OpIncrement:
		*c = kv.Command{Op: kv.OpExpire, Key: c.Key, TTL: k.ttl(0), When: k.when()}
	case kv.OpTxn:
		for i := range c.Writes {
			if w := &c.Writes[i]; w.Op == kv.OpPut {
				w.TTL = k.ttl(kv.KeepTTL)
			} else if k.source.Chance(k.expiry, 1, 2) {
				*w = kv.TxnWrite{Op: kv.OpExpire, Key: w.Key, TTL: k.ttl(0), When: k.when()}
			}
		}
	}
}

// ttl draws a time to live, most of them short; now and then it is other, or just as long as a session lives.
func (k *caller) ttl(other uint64) uint64 {
	switch k.source.Choose(k.expiry, 16) {
	case 14:
		return other
	case 15:
		return min(k.w.limits.SessionTicks+uint64(k.source.Choose(k.expiry, 2)), ttlTicksMax)
	}
	return k.source.ChooseLog(k.expiry, 1, ttlTicksMax)
}

func (k *caller) when() kv.ExpireWhen {
	return kv.ExpireWhen(k.source.Choose(k.expiry, int(kv.ExpireIfSooner)+1))
}
