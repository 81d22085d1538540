package linearizability_test

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A read may miss a write that is still in flight, but not one that has returned before the read was called.
func Example() {
	write := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: "Fram"}
	read := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	checker := linearizability.NewChecker(linearizability.Register{})
	check := func(h *linearizability.History) {
		result, err := checker.Whole(h, linearizability.WholeStepsMax)
		if err != nil {
			panic(err)
		}
		fmt.Println(result.Verdict)
	}

	var h linearizability.History
	w := h.Call(1, 10, write.Input())
	h.Return(h.Call(2, 20, read.Input()), 30, linearizability.Found("", false))
	h.Return(w, 40, linearizability.Done(true))
	check(&h)

	h.Return(h.Call(2, 50, read.Input()), 60, linearizability.Found("", false))
	check(&h)
	// Output:
	// ok
	// illegal
}
