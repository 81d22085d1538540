package vfs

// OpKind is the type of a disk operation.
type OpKind uint8

const (
	OpCreate OpKind = iota + 1
	OpRename
	OpRemove
	OpSyncDir
	OpRead
	OpWrite
	OpTruncate
	OpSync
)

var opNames = [...]string{"none", "create", "rename", "remove", "sync-dir", "read", "write", "truncate", "sync"}

func (k OpKind) String() string { return opNames[k] }

// Op is one operation. Offset and Bytes are set for reads and writes.
type Op struct {
	Kind   OpKind
	Name   string
	Offset int64
	Bytes  int
}

// Fault is a fault to inject into an operation. A fault that does not apply to the operation acts like FaultError.
type Fault uint8

const (
	// FaultNone: the operation runs normally.
	FaultNone Fault = iota
	// FaultError: the operation fails and has no effect. After a failed sync, all, some or none of the data may be
	// durable.
	FaultError
	// FaultFull: the operation fails with ErrFull.
	FaultFull
	// FaultShort: a write stores the first half of its data and fails.
	FaultShort
	// FaultLost: a write reports success but stores nothing.
	FaultLost
	// FaultMisplaced: a write reports success but lands one sector further on.
	FaultMisplaced
)

func (f Fault) err() error {
	switch f {
	case FaultNone:
		return nil
	case FaultFull:
		return ErrFull
	}
	return errFault
}
