package linearizability

import (
	"encoding/binary"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// This file determines which inputs the state machine must refuse. It follows the comment on the encoding in
// kv/command.go, not the decoder: otherwise a decoder that accepts too much or too little would agree with itself.

// The fields of commands, conditions and writes, one letter each: k is a key, v a value, u a number, l a limit, w the
// condition for changing a deadline, t a TTL, and T the TTL of a value, which is never 0. A "-" means no fields. A kind
// that is not listed does not exist.
var (
	commandFields = [256]string{
		kv.OpGet: "k", kv.OpDelete: "k", kv.OpPut: "kv", kv.OpAppend: "kv", kv.OpPutIfAbsent: "kv",
		kv.OpIncrement: "ku", kv.OpCompareAndSet: "kuv", kv.OpScan: "kkl", kv.OpScanPrefix: "kl",
		kv.OpDeleteRange: "kk", kv.OpTxn: "-", kv.OpRegister: "-", kv.OpCloseSession: "-",
		kv.OpExpire: "kwt", kv.OpPassTime: "-",
	}
	conditionFields = [256]string{
		kv.ConditionVersion: "ku", kv.ConditionValue: "kv",
		kv.ConditionExists: "k", kv.ConditionAbsent: "k",
	}
	writeFields = [256]string{
		kv.OpPut: "kv", kv.OpAppend: "kv", kv.OpIncrement: "ku", kv.OpDelete: "k",
		kv.OpPut + 128: "kvT", kv.OpExpire: "kwt",
	}
)

// refusal returns the status with which the machine must refuse an input, or 0 if it is a
// command.
func refusal(input []byte) kv.Status {
	if len(input) > kv.CommandBytesMax {
		return kv.StatusTooLarge
	}
	if len(input) < 3 {
		return kv.StatusBadCommand
	}
	in := inputReader{rest: input[3:]}
	op, session, reverse := kv.Op(input[1]), input[2]&1 != 0, input[2]&2 != 0
	fields := commandFields[op]
	if fields == "" || input[0] != 1 || input[2] > 7 || (reverse && op != kv.OpScan && op != kv.OpScanPrefix) {
		return kv.StatusBadCommand
	}
	if input[2]&4 != 0 {
		if op != kv.OpPut && op != kv.OpPutIfAbsent && op != kv.OpCompareAndSet {
			return kv.StatusBadCommand
		}
		fields += "T"
	}
	if session {
		id, serial := in.number(), in.number()
		if id == 0 || op == kv.OpRegister || op == kv.OpPassTime || (serial != 0) == (op == kv.OpCloseSession) {
			return kv.StatusBadCommand
		}
	} else if op == kv.OpCloseSession {
		return kv.StatusBadCommand
	}
	in.fields(fields)
	if op == kv.OpTxn {
		in.list(kv.TxnReadsMax, nil)
		in.list(kv.TxnConditionsMax, &conditionFields)
		in.list(kv.TxnWritesMax, &writeFields)
	}
	if len(in.rest) > 0 {
		in.refuse(kv.StatusBadCommand)
	}
	return in.status
}

// inputReader consumes fields from rest. The first error determines the status.
type inputReader struct {
	rest   []byte
	status kv.Status
}

func (in *inputReader) refuse(s kv.Status) {
	if in.status == 0 {
		in.status = s
	}
}

func (in *inputReader) number() uint64 {
	v, n := binary.Uvarint(in.rest)
	if n <= 0 || (n > 1 && in.rest[n-1] == 0) { // not the shortest encoding
		in.refuse(kv.StatusBadCommand)
		in.rest = nil
		return 0
	}
	in.rest = in.rest[n:]
	return v
}

func (in *inputReader) bytes(most uint64) {
	n := in.number()
	if n > uint64(len(in.rest)) {
		in.refuse(kv.StatusBadCommand)
		in.rest = nil
		return
	}
	in.rest = in.rest[n:]
	if n > most {
		in.refuse(kv.StatusTooLarge)
	}
}

func (in *inputReader) fields(kinds string) {
	for _, kind := range kinds {
		switch kind {
		case 'k':
			in.bytes(kv.KeyBytesMax)
		case 'v':
			in.bytes(kv.ValueBytesMax)
		case 'u':
			in.number()
		case 'l':
			if in.number() > 1<<32-1 {
				in.refuse(kv.StatusBadCommand)
			}
		case 'w':
			if len(in.rest) == 0 || in.rest[0] > byte(kv.ExpireIfSooner) {
				in.refuse(kv.StatusBadCommand)
				in.rest = nil
				return
			}
			in.rest = in.rest[1:]
		case 't', 'T':
			ticks := in.number()
			switch {
			case kind == 'T' && ticks == 0:
				in.refuse(kv.StatusBadCommand)
			case ticks > kv.TTLTicksMax && (kind == 't' || ticks > kv.KeepTTL):
				in.refuse(kv.StatusTooLarge)
			}
		}
	}
}

// list reads a list of at most that many parts: keys, or parts whose first byte is their kind.
func (in *inputReader) list(most uint64, kinds *[256]string) {
	n := in.number()
	if n > most {
		in.refuse(kv.StatusTooLarge)
		in.rest = nil
		return
	}
	for ; n > 0 && in.status != kv.StatusBadCommand && len(in.rest) > 0; n-- {
		fields := "k"
		if kinds != nil {
			if fields = kinds[in.rest[0]]; fields == "" {
				in.refuse(kv.StatusBadCommand)
			}
			in.rest = in.rest[1:]
		}
		in.fields(fields)
	}
	if n > 0 {
		in.refuse(kv.StatusBadCommand)
	}
}
