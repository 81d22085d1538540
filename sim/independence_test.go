package sim

import (
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// The checks take their rules from package spec. Of the protocol's packages they may call only what observes a core or
// drives a copy of it, and the few functions listed here, which encode, measure or print a value.
func TestChecksDoNotCallTheRulesThatTheyJudge(t *testing.T) {
	testsize.Slow(t)
	const protocol = "github.com/seaworthy-raft/seaworthy/core"
	allowed := []string{"String", "Clone", "Bytes", "Decode", "Chain", "IsZero", "Full", "Len", "Withheld", "DefaultLimits"}
	calls := 0
	for _, dir := range []string{".", "check", "internal/spec"} {
		fset, _, info := typeCheck(t, dir)
		for id, obj := range info.Uses {
			fn, ok := obj.(*types.Func)
			use := fset.Position(id.Pos())
			if !ok || fn.Pkg() == nil || !strings.HasPrefix(fn.Pkg().Path(), protocol) ||
				(dir == "." && family(use.Filename) != "monitor" && family(use.Filename) != "drill") {
				continue
			}
			calls++
			if !strings.Contains(fn.FullName(), "core.Raft)") && fn.Pkg().Name() != "digest" &&
				!slices.Contains(allowed, fn.Name()) {
				t.Errorf("%v: a check calls %s; restate the rule in internal/check/spec", use, fn.FullName())
			}
		}
	}
	if calls == 0 {
		t.Error("no check calls the core at all: have the packages been renamed?")
	}
}
