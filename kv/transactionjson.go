package kv

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/internal/input/strictjson"
)

// txn is a transaction: if all conditions hold, the reads are answered and then the writes are done.
type txn struct {
	If []struct {
		Key     *Text   `json:"key"`
		Version *uint64 `json:"version"`
		Value   *Text   `json:"value"`
		Exists  *bool   `json:"exists"`
	} `json:"if"`
	Read  []Text `json:"read"`
	Write []struct {
		Key       *Text   `json:"key"`
		Put       *Text   `json:"put"`
		Append    *Text   `json:"append"`
		Increment *int64  `json:"increment"`
		Delete    bool    `json:"delete"`
		TTL       *string `json:"ttl"`
	} `json:"write"`
}

var errNoKey = errors.New("a condition or a write has no key")

// ParseTransaction parses a transaction from JSON:
//
//	{"if": [{"key": "a", "version": 3}], "read": ["b"], "write": [{"key": "a", "put": "x"}]}
//
// Each condition has exactly one of version, value and exists. Each write has exactly one of put, append, increment and
// delete, or only a ttl. ParseTransaction does not check limits; call Command.Check.
//
// A ttl is a string, which ttlOf converts to ticks. With a put, it sets the value's time to live. On its own, it
// changes the key's deadline; "never" removes the deadline.
func ParseTransaction(b []byte, ttlOf func(text string) (ticks uint64, err error)) (*Command, error) {
	var t txn
	if err := strictjson.Unmarshal(b, &t); err != nil { // a misspelled condition must not be ignored
		return nil, err
	}
	c := &Command{Op: OpTxn}
	for _, i := range t.If {
		if i.Key == nil {
			return nil, errNoKey
		}
		one := Condition{Key: *i.Key}
		n := 0
		if i.Version != nil {
			one.Kind, one.Version = ConditionVersion, *i.Version
			n++
		}
		if i.Value != nil {
			one.Kind, one.Value = ConditionValue, *i.Value
			n++
		}
		if i.Exists != nil {
			one.Kind = ConditionAbsent
			if *i.Exists {
				one.Kind = ConditionExists
			}
			n++
		}
		if n != 1 {
			return nil, errors.New("each condition has a key and one of version, value and exists")
		}
		c.Conditions = append(c.Conditions, one)
	}
	for _, key := range t.Read {
		c.Reads = append(c.Reads, key)
	}
	for _, i := range t.Write {
		if i.Key == nil {
			return nil, errNoKey
		}
		one := TxnWrite{Key: *i.Key}
		n := 0
		if i.Put != nil {
			one.Op, one.Value = OpPut, *i.Put
			n++
		}
		if i.Append != nil {
			one.Op, one.Value = OpAppend, *i.Append
			n++
		}
		if i.Increment != nil {
			one.Op, one.Delta = OpIncrement, *i.Increment
			n++
		}
		if i.Delete {
			one.Op = OpDelete
			n++
		}
		if i.TTL != nil {
			if n == 0 {
				one.Op = OpExpire
				n++
			}
			if one.Op != OpPut && one.Op != OpExpire {
				return nil, errors.New("a ttl is that of a put, or of a key that stays as it is")
			}
			if *i.TTL != "never" {
				var err error
				one.TTL, err = ttlOf(*i.TTL)
				if err != nil {
					return nil, err
				}
			}
		}
		if n != 1 {
			return nil, errors.New("each write has a key and one of put, append, increment and delete")
		}
		c.Writes = append(c.Writes, one)
	}
	return c, nil
}
