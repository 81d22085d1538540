package kv

// Bucket is the name of a group of keys that can be deleted together: all keys with the prefix name + "/". The prefix
// itself is a marker key that shows that the bucket exists. A name must not contain a slash.
type Bucket string

// Key returns the full key for name in the bucket.
func (b Bucket) Key(name string) []byte { return []byte(string(b) + "/" + name) }

// Create returns a command that creates the bucket. An existing bucket keeps its keys.
func (b Bucket) Create() Command { return Command{Op: OpPut, Key: b.Key("")} }

// Delete returns a command that deletes the bucket with all its keys.
func (b Bucket) Delete() Command {
	return Command{Op: OpDeleteRange, Key: b.Key(""), End: PrefixEnd(b.Key(""))}
}

// Put returns a command that sets a key in the bucket. The reply is StatusConflict if the bucket does not exist.
func (b Bucket) Put(name string, value []byte) Command {
	return Command{Op: OpTxn,
		Conditions: []Condition{{Kind: ConditionExists, Key: b.Key("")}},
		Writes:     []TxnWrite{{Op: OpPut, Key: b.Key(name), Value: value}}}
}

// Keys returns a query that scans the bucket, starting after the full key after. If after is nil, it starts at the
// first key.
func (b Bucket) Keys(after []byte) Command {
	if after == nil {
		after = b.Key("")
	}
	return Command{Op: OpScan, Key: NextKey(after), End: PrefixEnd(b.Key(""))}
}
