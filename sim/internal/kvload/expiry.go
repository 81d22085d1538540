package kvload

import "github.com/seaworthy-raft/seaworthy/kv"

// Some keys expire. The model knows what that means at each log time, and the simulator checks log time against the
// clocks, so one of the two detects a key that expires too early. A key that stays too long is detected by a drill,
// because only in an idle cluster, where no client advances log time, must the leader expire it by itself.

// ttlTicksMax is the longest time to live that is drawn. It is short enough to run out in most runs.
const ttlTicksMax = 4096

// maybeExpire sometimes gives the keys that the command writes a deadline, or changes the one that they have. Its
// decisions have their own stream.
func (k *caller) maybeExpire() {
	c, t := &k.command, &k.edge.turn
	const writesMax = 4 // larger transactions test other limits
	if k.w.s.Deadlines == 0 || (t.edge && (c.Op != kv.OpTxn || len(c.Writes) > writesMax)) ||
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

// ttl draws a time to live, usually a short one. Occasionally it returns other, or the lifetime of a session.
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
