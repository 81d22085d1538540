package mutation

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
)

// Seen is the coverage of a program: which places it reached.
type Seen []byte

// Hunt runs seeds in program, a simrun made by Build, and returns their coverage. It returns an error if any seed
// fails.
func (s *Source) Hunt(ctx context.Context, program string, base, seeds uint64) (Seen, error) {
	name := filepath.Join(s.dir, "seen")
	if err := os.RemoveAll(name); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, "hunt", "--shard", "none", "--shrink", "0",
		"--base", fmt.Sprint(base), "--seeds", fmt.Sprint(seeds), "--out", filepath.Join(s.dir, "failing"))
	cmd.Env = append(os.Environ(), mutant.Seen+"="+name)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("hunt without a mutant: %w\n%s", err, out)
	}
	return os.ReadFile(name)
}

func (s Seen) reached(p *Place) bool { return s[p.number] != 0 }
