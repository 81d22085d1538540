package trial

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// tryJSON encodes a transaction as an HTTP client would, if JSON can express it, and checks that it parses back to the
// same transaction.
func tryJSON(c *kv.Command) error {
	if c.Op != kv.OpTxn {
		return nil
	}
	type object = map[string]any
	var conditions, writes []object
	var reads []kv.Text
	for _, key := range c.Reads {
		reads = append(reads, key)
	}
	for _, one := range c.Conditions {
		o := object{"key": kv.Text(one.Key)}
		switch one.Kind {
		case kv.ConditionVersion:
			o["version"] = one.Version
		case kv.ConditionValue:
			o["value"] = kv.Text(one.Value)
		default:
			o["exists"] = one.Kind == kv.ConditionExists
		}
		conditions = append(conditions, o)
	}
	for _, one := range c.Writes {
		o := object{"key": kv.Text(one.Key)}
		switch one.Op {
		case kv.OpPut, kv.OpAppend:
			o[one.Op.String()] = kv.Text(one.Value)
		case kv.OpIncrement:
			o["increment"] = one.Delta
		case kv.OpDelete:
			o["delete"] = true
		default:
			o["ttl"] = "never"
			if one.When != kv.ExpireAlways {
				return nil
			}
		}
		if one.TTL != 0 {
			o["ttl"] = strconv.FormatUint(one.TTL, 10)
		}
		writes = append(writes, o)
	}
	text, err := json.Marshal(object{"if": conditions, "read": reads, "write": writes})
	if err != nil {
		return err
	}
	got, err := kv.ParseTransaction(text, func(ttl string) (uint64, error) { return strconv.ParseUint(ttl, 10, 64) })
	if err != nil {
		return fmt.Errorf("the transaction %s: %w", text, err)
	}
	got.Session, got.Serial = c.Session, c.Serial
	if !bytes.Equal(kv.AppendCommand(nil, got),
		kv.AppendCommand(nil, c)) {
		return fmt.Errorf("the transaction %s is read as %+v", text, *got)
	}
	return nil
}
