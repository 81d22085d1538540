//go:build unix

package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// programs holds the binaries of kvd and kvctl, and their working directory.
type programs struct {
	t        *testing.T
	dir, bin string
	at       string // the replica that kvctl connects to
}

// run runs a command line of either program, and returns its exit code and output.
func (p *programs) run(line, input string) (int, string) {
	p.t.Helper()
	words := strings.Fields(line)
	cmd := exec.Command(filepath.Join(p.bin, words[0]), words[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Env = p.dir, strings.NewReader(input), append(os.Environ(), "KVCTL_AT="+p.at)
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		p.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// want repeats a command line until it exits with code and prints text.
func (p *programs) want(line, input string, code int, text string) {
	p.t.Helper()
	got, out := 0, ""
	for begin := time.Now(); time.Since(begin) < 15*time.Second; time.Sleep(20 * time.Millisecond) {
		if got, out = p.run(line, input); got == code && strings.Contains(out, text) {
			return
		}
	}
	p.t.Fatalf("%s\nexit code %d, it prints:\n%s\nwant exit code %d, and %q", line, got, out, code, text)
}

// start starts a replica. log returns its output so far, and end kills it.
func (p *programs) start(line string) (signal func(syscall.Signal), log func() string, end func()) {
	p.t.Helper()
	kvd := &procs.Process{Args: append([]string{filepath.Join(p.bin, "kvd")}, strings.Fields(line)...), Dir: p.dir,
		Log: filepath.Join(p.t.TempDir(), "log")}
	if err := kvd.Start(); err != nil {
		p.t.Fatal(err)
	}
	signal = func(s syscall.Signal) {
		if err := kvd.Signal(s); err != nil {
			p.t.Error(err)
		}
	}
	end = func() { _ = kvd.Kill() }
	p.t.Cleanup(end)
	return signal, kvd.Output, end
}

// watch runs kvctl watch from index 1, compares its first line with a pattern, and interrupts it.
func (p *programs) watch(prefix, line string) {
	p.t.Helper()
	cmd := exec.Command(filepath.Join(p.bin, "kvctl"), "watch", prefix, "--from", "1", "--json")
	cmd.Env = append(os.Environ(), "KVCTL_AT="+p.at)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.t.Fatal(err)
	}
	got, _ := bufio.NewReader(out).ReadString('\n') // an error shows as a wrong line
	if !regexp.MustCompile("^" + line + "\n$").MatchString(got) {
		p.t.Errorf("kvctl watch prints %q, want %s", got, line)
	}
	if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()); err != nil {
		p.t.Errorf("kvctl watch, after an interrupt: %v", err)
	}
}

// The life of a cluster, through the real binaries: founding, a second replica that joins, a reload, a backup, the loss
// of quorum, and a new cluster from the backup.
func TestLifeOfACluster(t *testing.T) {
	testsize.VerySlow(t)
	t.Parallel()
	p := &programs{t: t, dir: t.TempDir(), bin: t.TempDir()}
	if out, err := exec.Command("go", "build", "-o", p.bin, ".", "../kvctl").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	one, two, three := addresses(t), addresses(t), addresses(t)
	client := func(both string) string { return both[strings.IndexByte(both, ',')+1:] }

	config := filepath.Join(p.dir, "kvd.toml")
	settings := func(text string) {
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	settings("log-level = \"info\"\n")
	signal, logOne, endOne := p.start("start --config kvd.toml --id 1 --dir one --member 1=" + one)
	p.at = client(one)
	p.want("kvctl put ship Fram", "", 0, "version 1")
	p.want("kvctl txn -", `{"if":[{"key":"ship","value":"Fram"}],"read":["ship"],"write":[{"key":"crew","increment":13}]}`, 0, "\"ship\" = \"Fram\"\nversion 2")
	p.want("kvctl txn -", `{"if":[{"key":"ship","value":"Gjoa"}]}`, 5, "")
	p.want("kvctl shell", "get ship\n\nincr crew -- -1\nput \"a b\" \"c d\"\nscan --json\nget absent\n", 3,
		"Fram\n12\nversion 4\n"+`{"key":"a b","value":"c d","version":4}`+"\n"+`{"key":"crew","value":"12","version":3}`)
	p.want("kvctl scan --keys --json", "", 0, `{"key":"a b","version":4}`)

	p.watch("a", `{"index":\d+,"key":"a b","value":"c d","version":4}`)

	p.want("kvd start --id 2 --dir stray --cluster other --join "+client(one)+" --member 2="+two, "", 1, "correct --cluster")
	_, _, endTwo := p.start("start --id 2 --dir two --join " + client(one) + " --member 2=" + two)
	p.want("kvctl members", "", 0, "2        voter")

	settings("log-level = \"debug\"\nelection-ticks = 40\nrecord = \"there\"\n")
	signal(syscall.SIGHUP)
	eventually(t, "the reload", func() bool { return strings.Contains(logOne(), "settings read again") })
	p.want("kvctl snapshot", "", 0, "saved up to entry")
	p.want("kvctl backup monday", "", 0, "bytes in monday")
	p.want("kvctl backup monday", "", 2, "monday already exists")
	p.want("kvctl put ship Gjoa", "", 0, "version")
	p.want("kvctl put watch Nansen --ttl 100h", "", 0, "version")
	p.want("kvctl get watch --json", "", 0, `"ttl_ms":359`)
	p.want("kvctl put watch Nansen --ttl 0s", "", 2, "must be positive")

	for _, want := range []string{"election-ticks=40", "takes effect after a restart\" setting=record", "msg=request", "a client has made a backup"} {
		eventually(t, "a log line with "+want, func() bool { return strings.Contains(logOne(), want) })
	}
	endOne()
	endTwo()
	p.want("kvd recover --dir two", "", 2, "may lose acknowledged writes")
	p.want("kvd recover --dir two --accept-lost-writes", "", 0, "replica 2 is ready for recovery")
	p.start("start --id 2 --dir two --listen-peers " + strings.Replace(two, ",", " --listen-clients ", 1))
	p.at = client(two)
	p.want("kvctl get ship", "", 0, "Gjoa")

	p.want("kvd restore monday --dir three --cluster kvd --member 3="+three, "", 1, "another name")
	p.want("kvd restore monday --dir three --cluster tuesday --member 3="+three, "", 0, "start replica 3 there with --cluster tuesday")
	p.start(fmt.Sprintf("start --id 3 --dir three --cluster tuesday --listen-peers %s", strings.Replace(three, ",", " --listen-clients ", 1)))
	p.at = client(three)
	p.want("kvctl get ship", "", 0, "Fram")

	p.withoutLogReader()
}

// withoutLogReader runs a replica whose standard error is a broken pipe.
func (p *programs) withoutLogReader() {
	reader, writer, err := os.Pipe()
	if err != nil {
		p.t.Fatal(err)
	}
	member := addresses(p.t)
	cmd := exec.Command(filepath.Join(p.bin, "kvd"), "start", "--id=1", "--dir=unread", "--member=1="+member)
	cmd.Dir, cmd.Stderr = p.dir, writer
	if err := errors.Join(reader.Close(), cmd.Start(), writer.Close()); err != nil {
		p.t.Fatal(err)
	}
	defer func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			p.t.Errorf("a replica without a reader of its log: %v", err)
		}
	}()
	_, p.at, _ = strings.Cut(member, ",")
	p.want("kvctl put ship Fram", "", 0, "version 1")
}
