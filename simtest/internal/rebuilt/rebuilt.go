// Package rebuilt builds the running test again with the patched runtime, and asks that copy to test power loss.
//
// Only the copy imports the simulation engine, so that other users of simtest do not compile it.
package rebuilt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
)

// A Theme is a set of faults, with a subtest of its own.
type Theme string

// The themes. Each of the last three adds one thing to Ext4 that many correct-looking programs do not survive.
const (
	Ext4      Theme = "ext4"       // power losses that keep the order of directory operations
	Kill      Theme = "kill"       // kills and shutdowns, which lose nothing that has been written
	POSIX     Theme = "posix"      // power losses that keep only the names that POSIX promises
	AfterKill Theme = "after-kill" // power losses that take what an earlier process has not synced
	FirstOpen Theme = "first-open" // crashes while the files are being created
)

// A Request asks for those of Count seeds from First that belong to a Theme.
type Request struct {
	Theme        Theme
	First, Count uint64
	// CPU, if not zero, is the time for all themes. A theme starts no more seeds once it has used its share.
	CPU time.Duration
	// Operations is the length of the longest logs, and Ignore is that of calls.Subject.
	Operations int
	Ignore     []string
	// Artifacts, if not empty, is a directory for the files of a failure.
	Artifacts string
	// AnswerFile is set by Ask.
	AnswerFile string
}

// An Answer is the result of a Request.
type Answer struct {
	// Refusal says why the state machine cannot be tested, or is empty.
	Refusal string
	// Failure is the report of the first seed that has failed, which is Seed, or is empty.
	Failure string
	Seed    uint64

	// Seeds counts the seeds that have passed, and Left those for which there was no time.
	Seeds, Left int
	// Crashes counts the crashes by the call that they have interrupted, and Losses the changes that they have undone.
	Crashes map[string]int
	Losses  int
	// Changed means that a command has changed the state that is compared.
	Changed bool
}

const requestVariable = "SEAWORTHY_POWER_LOSS_REQUEST"

// ErrUnsupported means that the platform or the Go release cannot simulate a disk.
var ErrUnsupported = errors.New("a power loss cannot be simulated here")

// A Binary is the test binary of the package in the working directory.
type Binary struct {
	// Fallback is that of the toolchain.
	Fallback string
	// file has no name any more, so it needs no cleanup when the last test has ended.
	file *os.File
}

// Build returns the Binary. It is built only once, for all tests of the process.
var Build = sync.OnceValues(build)

func build() (*Binary, error) {
	if runtime.GOOS != "linux" || (runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64") {
		return nil, fmt.Errorf("%w: that needs Linux on amd64 or arm64", ErrUnsupported)
	}
	pkg, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	tmp, err := os.MkdirTemp("", "simtest-build-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(tmp)

	// A relative -modfile in GOFLAGS usually starts from the module's root.
	tools, err := toolchain.Prepare(context.Background(), moduleRoot(pkg), tmp, nil)
	if err != nil {
		return nil, err
	} else if tools.Inexact != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, tools.Inexact)
	}
	name := filepath.Join(tmp, "test")
	args := append(tagsFlag(), "-c", "-vet=off", "-buildvcs=false", "-ldflags=-w", "-o", name, pkg)
	out, err := tools.Command(context.Background(), "test", args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("building the test with the patched runtime: %w\n%s", err, bytes.TrimSpace(out))
	}

	file, err := os.Open(name)
	return &Binary{Fallback: tools.Fallback, file: file}, err
}

// moduleRoot returns the nearest directory from dir upward that has a go.mod, or else dir.
func moduleRoot(dir string) string {
	for root := dir; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			return root
		}
	}
	return dir
}

// tagsFlag returns the build tags of the running test as arguments of the go command.
func tagsFlag() []string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				return []string{"-tags", s.Value}
			}
		}
	}
	return nil
}

// Ask runs the test of that name in the Binary, where it must call [Received] and [Request.Reply]. tmp is an empty directory.
func (b *Binary) Ask(ctx context.Context, test, tmp string, r Request) (*Answer, error) {
	r.AnswerFile = filepath.Join(tmp, "answer.json")
	request, _ := json.Marshal(r) // It has only numbers and strings.
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), b.file.Fd()), "-test.run", pattern)
	cmd.Env = append(cmd.Environ(), requestVariable+"="+string(request))

	// The copy exits when this pipe closes, as it does when go test ends this process after its timeout.
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, runErr := cmd.CombinedOutput()
	text, err := os.ReadFile(r.AnswerFile)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a second build of %s has ended before it called PowerLoss; the test must reach that call "+
			"in every process, without flags:\n%s", test, bytes.TrimSpace(out)), runErr)
	}

	answer := new(Answer)
	return answer, json.Unmarshal(text, answer)
}

// Received returns the Request with which Ask has started this process or its parent.
func Received() (r Request, err error) {
	err = json.Unmarshal([]byte(os.Getenv(requestVariable)), &r)
	if err != nil {
		return r, fmt.Errorf("PowerLoss builds the test with the tag %s itself, and must not be built with it", toolchain.Tag)
	}
	return r, nil
}

// Reply passes an Answer to Ask, which returns it when this process has exited.
func (r *Request) Reply(a *Answer) error {
	text, _ := json.Marshal(a) // It has only numbers and strings.
	return os.WriteFile(r.AnswerFile, text, 0o600)
}
