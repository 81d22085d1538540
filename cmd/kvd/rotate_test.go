//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// rotateSecrets follows "Rotate secrets" in docs/operating/operating.md. After each step on each host, all replicas
// accept writes.
func rotateSecrets(t *testing.T, bin string) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	s := &site{programs{t: t, dir: t.TempDir(), bin: bin}, map[string]string{}, map[string]func(){}}
	deploy, err := filepath.Abs("../../deploy")
	if err != nil {
		t.Fatal(err)
	}
	// onHost returns a command as it runs on the machine of a replica.
	onHost := func(id, line string) string {
		line = s.translate(strings.NewReplacer("replicaN", "replica"+id, "10.0.0.N", "10.0.0."+id, "/etc/kvd", "etc"+id).Replace(line))
		return regexp.MustCompile(`10\.0\.0\.\d`).ReplaceAllString(line, "127.0.0.1")
	}
	shell := func(line string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", line)
		cmd.Dir = s.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	const own = " --tls-ca /etc/kvd/ca.crt --token-file /etc/kvd/token"
	start := func(id string) {
		s.do("host"+id, onHost(id, "kvd start --id "+id+" --dir /var/lib/kvd --member 1=10.0.0.1:7000,10.0.0.1:8000 "+
			"--member 2=10.0.0.2:7000,10.0.0.2:8000 --member 3=10.0.0.3:7000,10.0.0.3:8000 "+
			"--tls-cert /etc/kvd/replica.crt --tls-key /etc/kvd/replica.key"+own))
	}
	if err := os.Symlink(deploy, filepath.Join(s.dir, "deploy")); err != nil {
		t.Fatal(err)
	}
	shell(`deploy/certificates.sh old replica,127.0.0.1; printf %s "$(cat old/token)" > token; mv token old`) // no line end
	ids := []string{"1", "2", "3"}
	for _, id := range ids {
		shell("cp -r old etc" + id)
		start(id)
	}
	s.want(onHost("1", "kvctl --at 10.0.0.N:8000 put ship Fram"+own), "", 0, "version")

	page, err := os.ReadFile("../../docs/operating/operating.md")
	_, section, _ := strings.Cut(string(page), "# Rotate secrets\n")
	section, _, _ = strings.Cut(section, "\n##")
	blocks := strings.Split(section, "```console\n")[1:]
	if err != nil || len(blocks) != 4 {
		t.Fatalf("%d blocks of commands: %v", len(blocks), err)
	}
	for _, block := range blocks {
		hosts := ids
		if strings.HasPrefix(block, "admin$") {
			hosts = ids[:1]
		}
		for _, id := range hosts {
			for _, c := range regexp.MustCompile(`(?m)^\w+\$ ([^#\n]*)`).FindAllStringSubmatch(block, -1) {
				if line := onHost(id, c[1]); strings.HasPrefix(line, "kvctl") {
					s.want(line, "", 0, "")
				} else {
					shell(line)
				}
			}
			// A restart at any stage needs new handshakes, in both directions, with peers that have not restarted.
			if id == "1" {
				s.running["host1"]()
				start("1")
			}
			for _, at := range ids {
				s.want(onHost(at, "kvctl --at 10.0.0.N:8000 incr crew"+own), "", 0, "")
			}
		}
	}
	for _, id := range ids {
		s.want(onHost(id, "kvctl --at 10.0.0.N:8000 --tls-ca new/ca.crt --token-file new/token get ship"), "", 0, "Fram")
		s.want(onHost(id, "kvctl --at 10.0.0.N:8000 --tls-ca new/ca.crt --token-file old/token get ship"), "", 1, "token")
	}
}
