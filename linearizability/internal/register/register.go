// Package register represents the history of one register with numbered values. It is all that the search for a verdict
// and the confirmation of that verdict have in common.
package register

import "math"

// Value numbers the values of a register, from Absent upward.
type Value int32

const (
	// None marks an operation that compares with nothing, or writes nothing.
	None Value = -1
	// Absent is the initial value, and the value after a delete.
	Absent Value = 0
)

// Never is the return time of an operation that timed out.
const Never = math.MaxInt64

// ID is the index of an operation in its history. A history is a []Op in call order.
type ID = int32

// Op is an operation that atomically compares the register with From and sets it to To:
//
//	                        From  To    Differs
//	read of a               a     None
//	write of b              None  b
//	compare-and-set         a     b
//	failed compare-and-set  a     None  true
type Op struct {
	Call, Return int64
	From, To     Value
	// Differs inverts the comparison.
	Differs bool
	// Optional means that the operation may also have no effect. The other operations are called answers.
	Optional bool
}

// Accepts reports whether the operation can take effect while the register holds v.
func (o *Op) Accepts(v Value) bool { return o.From == None || (o.From == v) != o.Differs }

// Needs reports whether the operation can take effect only while the register holds From.
func (o *Op) Needs() bool { return o.From != None && !o.Differs }

// Writes reports whether the operation sets the register.
func (o *Op) Writes() bool { return o.To != None }

// Blind reports whether the operation sets the register whatever it holds.
func (o *Op) Blind() bool { return o.From == None && o.To != None }

// ValueCount returns a number that is greater than every value in ops.
func ValueCount(ops []Op) int {
	greatest := Absent
	for i := range ops {
		greatest = max(greatest, ops[i].From, ops[i].To)
	}
	return int(greatest) + 1
}

// Span returns the first call and the last return of the given operations.
func Span(ops []Op, ids []ID) (first, last int64) {
	first = Never
	for _, id := range ids {
		first = min(first, ops[id].Call)
		last = max(last, ops[id].Return)
	}
	return first, last
}
