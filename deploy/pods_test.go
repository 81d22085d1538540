package deploy

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// podFiles returns the files of the ConfigMap kvd-replicas, by pod.
func podFiles(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, s := range find(t, "kubernetes/kvd.yaml", `(?m)^  (kvd-\d)\.toml: \|\n((?:    .*\n)+)`) {
		files[s[1]] = s[2]
	}
	return files
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// pods runs the pods of the StatefulSet as local processes, with a free port in place of each DNS name and port.
type pods struct {
	*testing.T
	ctx       context.Context
	programs  string
	volumes   string
	addresses map[string]string
}

func newPods(t *testing.T) *pods {
	p := &pods{T: t, programs: build(t), volumes: t.TempDir(), addresses: map[string]string{}}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	p.ctx = ctx

	for pod := range podFiles(t) {
		for _, port := range []string{"7000", "8000"} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			p.addresses[pod+".kvd-peers:"+port] = l.Addr().String()
		}
	}
	p.addresses["kvd:8000"] = p.addresses["kvd-1.kvd-peers:8000"]
	return p
}

func (p *pods) start(pod, file string, env ...string) *exec.Cmd {
	for name, local := range p.addresses {
		file = strings.ReplaceAll(file, name, local)
	}
	name := filepath.Join(p.volumes, pod+".toml")
	write(p.T, name, file)

	cmd := exec.CommandContext(p.ctx, filepath.Join(p.programs, "kvd"), "start", "--config", name)
	cmd.Env = append(env, "KVD_DIR="+filepath.Join(p.volumes, pod))
	cmd.Stderr = p.Output()
	if err := cmd.Start(); err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { kill(cmd) })
	return cmd
}

func kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // it may have ended
	_ = cmd.Wait()
}

func (p *pods) kvctl(pod string, args ...string) string {
	p.Helper()
	flags := []string{"--timeout", "1m", "--at", p.addresses[pod+".kvd-peers:8000"]}
	return output(p.T, exec.CommandContext(p.ctx, filepath.Join(p.programs, "kvctl"), append(flags, args...)...))
}

// A pod that has lost its volume is refused, and returns at its address with the file that README.md gives it.
func TestPodIsReplacedAtItsAddress(t *testing.T) {
	testsize.Slow(t)
	p, files := newPods(t), podFiles(t)
	running := map[string]*exec.Cmd{}
	for pod, file := range files {
		running[pod] = p.start(pod, file, "KVD_FORBID_FOUNDING=false")
	}
	p.kvctl("kvd-2", "put", "ship", "Fram")

	kill(running["kvd-2"])
	if err := os.RemoveAll(filepath.Join(p.volumes, "kvd-2")); err != nil {
		t.Fatal(err)
	}
	refused := p.start("kvd-2", files["kvd-2"])
	err := refused.Wait()
	if refused.ProcessState.ExitCode() != 3 {
		t.Fatalf("on an empty volume, the pod ends with %v, want exit code 3", err)
	}

	// The volume stays, because the pod may also start once on its new one before it gets the new file.
	p.kvctl("kvd-1", "members", "remove", "2")
	p.start("kvd-2", find(t, "README.md", "(?s)```toml\n(id = 4.*?)```")[0][1])
	for voter := regexp.MustCompile(`(?m)^4 +voter`); !voter.MatchString(p.kvctl("kvd-1", "members")); {
		time.Sleep(100 * time.Millisecond)
	}

	// A founder restarts with its unchanged file, which has that address for replica 2. Its only peer is then replica 4.
	kill(running["kvd-1"])
	kill(running["kvd-3"])
	p.start("kvd-3", files["kvd-3"])
	if got := p.kvctl("kvd-2", "get", "ship"); got != "Fram" {
		t.Errorf("the new replica has %q, want Fram", got)
	}
}
