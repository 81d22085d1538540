//go:build unix

package lint

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

// The README's console blocks and the tutorial work as printed. They run in turn, because both use the ports of dev.
func TestWalkthroughs(t *testing.T) {
	testsize.FullOnly(t)
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip(err)
	}
	for port := 8000; port < 8010; port++ {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Skipf("the ports of dev are not free: %v", err)
		}
		_ = l.Close()
	}
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}

	const replayHeading = "\n## Replay a failure\n"
	inModule, inCheckout, _ := strings.Cut(readFile(t, "README.md"), replayHeading)
	t.Run("FSM", func(t *testing.T) {
		r := reader{t: t, dir: t.TempDir(), adapt: strings.NewReplacer("../seaworthy", shellQuote(root))}
		// The user's module has the adapter's example, with the mistake that the README describes.
		example := readFile(t, "adapter/hashicorp/fsmtest/example_test.go")
		example = strings.NewReplacer("clear(s.counts)", "", "func ExampleRun", "func _", "func FuzzFSM", "func _").Replace(example)
		r.save("fsm_test.go", example)
		r.save("go.mod", "module example.com/app\n\nrequire github.com/hashicorp/raft v1.3.0\n")
		r.follow("README.md", inModule)
	})
	t.Run("README", func(t *testing.T) {
		// The commands run in the checkout, but leave nothing there.
		out := shellQuote(t.TempDir())
		r := reader{t: t, dir: root, adapt: strings.NewReplacer(
			"bugbank build", "bugbank build --out "+out,
			"./simrun-B072", "cd "+out+" && ./simrun-B072",
			"kvd dev", "kvd dev --dir "+out+"/kvd-dev",
		)}
		r.follow("README.md", inCheckout)
		// This page uses the program that the README has built.
		r.follow("docs/testing/simulator.md", readFile(t, "docs/testing/simulator.md"))
	})
	t.Run("tutorial", func(t *testing.T) {
		r := reader{t: t, dir: t.TempDir(), adapt: strings.NewReplacer("../seaworthy", shellQuote(root))}
		r.follow(tutorial, readFile(t, tutorial))
	})
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// A reader does what a page says.
type reader struct {
	t     *testing.T
	dir   string            // the working directory
	adapt *strings.Replacer // from the page's commands to those that run
	tmp   string            // the commands' TMPDIR

	// The page tells its reader to copy these from earlier output.
	replay string // the setting of SEAWORTHY_REPLAY
	killed string // the id of a replica
}

var (
	anyBlock      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	fileComment   = regexp.MustCompile(`^// (\w+\.go)\n`)
	replaySetting = regexp.MustCompile(`SEAWORTHY_REPLAY=\S+`)
	killedReplica = regexp.MustCompile(`replica (\d) was killed`)
	startRoute    = regexp.MustCompile(`/start/\d`)
	outOfTime     = regexp.MustCompile(`; out of time after .*`)
	digits        = regexp.MustCompile(`\d+`)
	quotedString  = regexp.MustCompile(`"[^"]*"`)
)

// follow saves each block of Go that begins with a file's name, applies each diff to main.go, and runs each console
// block.
func (r *reader) follow(page, content string) {
	r.tmp = r.t.TempDir()
	commands := 0
	for _, block := range anyBlock.FindAllStringSubmatch(content, -1) {
		language, text := block[1], block[2]
		switch {
		case language == "console":
			for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
				line, shown, _ := strings.Cut(step, "\n")
				r.do(line, shown)
				commands++
			}
		case language == "diff":
			r.edit("main.go", text)
		case fileComment.MatchString(text):
			r.save(fileComment.FindStringSubmatch(text)[1], text)
		case page == tutorial:
			r.t.Fatalf("the tutorial has a block that this test cannot follow:\n%s", text)
		}
	}
	if commands == 0 {
		r.t.Errorf("%s has no commands", page)
	}
}

func (r *reader) save(name, text string) {
	if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// edit applies a diff that replaces one line.
func (r *reader) edit(name, diff string) {
	before, after, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(diff, "-"), "\n"), "\n+")
	text := readFile(r.t, filepath.Join(r.dir, name))

	// NewLockers has the same loop as Rent, which comes later.
	at := strings.LastIndex(text, before)
	if at < 0 {
		r.t.Fatalf("%s lacks the line %q", name, before)
	}
	r.save(name, text[:at]+after+text[at+len(before):])
}

// do runs a command, and checks its output. The command must succeed, unless its comment says that it exits with 1.
func (r *reader) do(line, shown string) {
	command, comment, _ := strings.Cut(line, "  # ")
	command = strings.TrimSpace(command)
	if dir, ok := strings.CutPrefix(command, "cd "); ok {
		r.dir = filepath.Join(r.dir, dir)
		return
	}

	script := r.adapt.Replace(command)
	script = replaySetting.ReplaceAllLiteralString(script, r.replay)
	script = startRoute.ReplaceAllLiteralString(script, "/start/"+r.killed)
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = r.dir
	// The checkout's go.sum has already vouched for the dependencies, so the checksum database is not needed.
	cmd.Env = append(cmd.Environ(), "GOSUMDB=off", "GOWORK=off", "TMPDIR="+r.tmp)
	if strings.HasSuffix(command, " dev") {
		r.compare(command, shown, r.start(cmd))
		return
	}

	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	output := string(stdout)
	wantCode := 0
	if comment == "exits with 1" {
		wantCode = 1
	}
	if cmd.ProcessState.ExitCode() != wantCode {
		r.t.Fatalf("%s: %v, want exit code %d\n%s%s", command, err, wantCode, output, &stderr)
	}
	r.compare(command, shown, output)

	if setting := replaySetting.FindString(output); setting != "" {
		r.replay = setting
	}
	if m := killedReplica.FindStringSubmatch(output); m != nil {
		r.killed = m[1]
	}
}

// start runs a dev cluster until the test ends. It returns the cluster's greeting, which shows that it has its ports.
func (r *reader) start(cmd *exec.Cmd) (greeting string) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		r.t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}

	lines := bufio.NewScanner(stdout)
	r.t.Cleanup(func() {
		// Like Ctrl-C, this reaches the shell, go run and the program. The output ends when all of them have exited.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		for lines.Scan() {
			r.t.Errorf("%v prints after its greeting: %s", cmd.Args, lines.Text())
		}
		_ = cmd.Wait() // a shell may report the interrupt as a failure
	})
	for lines.Scan() {
		greeting += lines.Text() + "\n"
		if strings.HasPrefix(lines.Text(), "Ctrl-C") {
			return greeting
		}
	}
	r.t.Fatalf("%v has exited:\n%s", cmd.Args, greeting)
	return ""
}

// compare checks that a command has printed each line that the page shows. Numbers and spacing may differ. So may the
// values in the report of go test, because the tutorial's bug is a random choice.
func (r *reader) compare(command, shown, output string) {
	normalize := func(line string) string {
		line = replaySetting.ReplaceAllString(line, "SEAWORTHY_REPLAY")
		line = outOfTime.ReplaceAllString(line, "") // a busy machine does not finish a hunt's last attempts to shrink
		if strings.Contains(command, "go test") {
			line = quotedString.ReplaceAllString(line, `""`)
		}
		return strings.Join(strings.Fields(digits.ReplaceAllString(line, "N")), " ")
	}

	var printed []string
	for line := range strings.Lines(output) {
		printed = append(printed, normalize(line))
	}
	for line := range strings.Lines(shown) {
		if want := normalize(line); want != "..." && !slices.Contains(printed, want) {
			r.t.Fatalf("%s does not print %q; update the page from this output:\n%s", command, line, output)
		}
	}
}
