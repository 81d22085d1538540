package runner

import (
	"os"
	"os/exec"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// giveScratch makes a worker run in a directory of its own, which remove deletes even if the worker has crashed.
func giveScratch(cmd *exec.Cmd) (remove func()) {
	dir, err := os.MkdirTemp(plan.ScratchRoot(), "simworker")
	if err != nil {
		cmd.Err = err
		return func() {}
	}
	cmd.Dir, cmd.Env = dir, append(cmd.Env, plan.ScratchVariable+"=.")
	return func() { _ = os.RemoveAll(dir) } // the result does not depend on it
}
