// Package threshold lets the simulator lower the compiled thresholds of packages replica and wal. They are meant for
// production, so a simulated run is too small to cross them, and would never execute the code behind them.
//
// A threshold may be lowered only if the product is correct with any positive value. The constants of a file format are not.
package threshold

// A Shift says how often each threshold in bytes is halved. The zero value lowers nothing, and real hosts have no other.
type Shift uint8

// ShiftMax is the largest Shift. It turns 1 MiB into 256 bytes.
const ShiftMax = 12

// A Source is a replica.Storage, or the vfs.Dir of a log, that lowers the thresholds of its user.
type Source interface {
	ThresholdShift() Shift
}

// Bytes lowers a threshold in bytes. The result is at least one.
func Bytes[T int | int64](s Shift, threshold T) T { return max(threshold>>s, 1) }

// Count lowers a threshold on a number of items. Those are smaller to begin with, so ShiftMax halves them only seven times.
// The result is at least one.
func Count(s Shift, threshold int) int { return max(threshold>>(s*7/ShiftMax), 1) }
