package plan

// A KVOperation is a kind of operation of the kv workload.
type KVOperation uint8

const (
	KVPut KVOperation = iota
	KVGet
	KVIncrement
	KVAppend
	KVDelete
	KVCompareAndSet
	KVPutIfAbsent
	KVScan
	KVScanPrefix
	KVDeleteRange
	KVTxn
	KVTxnRead
	KVCloseSession
	KVOperationCount
)

var kvOperationNames = [KVOperationCount]string{
	"put", "get", "increment", "append", "delete", "compare-and-set", "put-if-absent",
	"scan", "scan-prefix", "delete-range", "txn", "txn-read", "close-session",
}

func (o KVOperation) String() string { return kvOperationNames[o] }
