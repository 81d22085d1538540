//go:build !unix

package runner

import (
	"os"
	"os/exec"
)

func isolate(*exec.Cmd) {}

func wasKilled(*os.ProcessState) bool { return false }
