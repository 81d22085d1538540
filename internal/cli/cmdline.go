package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/host/buildinfo"
)

// This file formats the shell commands that this module's programs print for the user to copy.

const module = "github.com/seaworthy-raft/seaworthy"

// temporary is set by the linker in binaries that are built from a checkout and deleted after use.
var temporary string

// TemporaryFlag is the linker flag that makes a binary print commands for the checkout instead of its own path.
const TemporaryFlag = "-X " + module + "/internal/cli.temporary=true"

// Program returns the command that runs one of this module's programs, such as "simrun", in the same way as the
// current process was started: with go run under go run and go test, and as an installed binary otherwise.
func Program(name string) string {
	p := process{invokedAs: os.Args[0], version: buildinfo.Version(), temporary: temporary != ""}
	if info, ok := debug.ReadBuildInfo(); ok {
		p.mainPackage = info.Path
		p.mainModule = workingModule(info)
	}
	return p.program(name)
}

// workingModule returns the module in which the go command may have run, or "" if that is another one. The module of a program
// is replaced only if the program was built as a dependency.
func workingModule(info *debug.BuildInfo) string {
	if info.Main.Replace != nil {
		return ""
	}
	return info.Main.Path
}

// process describes how a process was built and started.
type process struct {
	invokedAs               string
	mainPackage, mainModule string
	version                 string // of this module
	temporary               bool
}

// goCommandBinary matches the paths from which the go command runs a binary: its work directory, its build cache, or
// a compiled test.
var goCommandBinary = regexp.MustCompile(`(/go-build[0-9]+/b[0-9]+/|/[0-9a-f]{64}-d/|\.test(\.exe)?$)`)

func (p process) program(name string) string {
	pkg := module + "/cmd/" + name
	isTest := strings.HasSuffix(p.mainPackage, ".test")
	if p.temporary || isTest || goCommandBinary.MatchString(filepath.ToSlash(p.invokedAs)) {
		switch {
		case p.temporary, p.mainModule == module && (isTest || p.version == "devel"):
			return "go run ./cmd/" + name
		case p.version == "devel": // The user's module replaces this one with a directory.
			return "go run " + pkg
		}
		return "go run " + pkg + "@" + p.version
	}
	if p.mainPackage == pkg {
		return Quote(p.invokedAs)
	}
	// go install puts all programs in one directory, which need not be in PATH.
	if dir, _ := filepath.Split(p.invokedAs); dir != "" {
		if _, err := exec.LookPath(dir + name); err == nil {
			return Quote(dir + name)
		}
	}
	return name
}

// Quote quotes s, if necessary, so that a POSIX shell reads it as one word.
func Quote(s string) string {
	special := func(r rune) bool {
		alphanumeric := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9')
		return !alphanumeric && !strings.ContainsRune("/._-+:=@%", r)
	}
	if s != "" && !strings.ContainsFunc(s, special) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
