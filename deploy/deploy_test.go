// Package deploy holds files for deploying clusters; see README.md. Its tests check what can be checked without
// installing anything.
package deploy

import (
	"bytes"
	"context"
	"crypto/x509"
	"debug/elf"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// build builds kvd and kvctl with the command in the Dockerfile, and returns their directory. That static
// build shares nothing with the build cache of go test, so the quick tests use an ordinary one.
func build(t *testing.T) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("all of this is for Linux")
	}
	dir := t.TempDir()
	if !testsize.Full() {
		output(t, exec.Command("go", "build", "-o", dir, "../cmd/kvd", "../cmd/kvctl"))
		return dir
	}
	line := find(t, "compose/Dockerfile", `(?m)^RUN (.* go build .*)$`)[0][1]
	cmd := exec.Command("sh", "-c", strings.Replace(line, "/out/", dir, 1))
	cmd.Dir = ".."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	for _, name := range []string{"kvd", "kvctl"} {
		f, err := elf.Open(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
			t.Errorf("%s needs libraries, and the image has none", name)
		}
		_ = f.Close()
	}
	return dir
}

// find returns the matches of a pattern in a file, and fails if there are none.
func find(t *testing.T, name, pattern string) [][]string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
	if found == nil {
		t.Fatalf("%s has no %s", name, pattern)
	}
	return found
}

// output runs a program, which must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// Three replicas in separate network namespaces survive the death of the leader, and a partition.
func TestNamespaces(t *testing.T) {
	testsize.VerySlow(t)
	for _, program := range []string{"bash", "ip", "unshare"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	// Try the first steps of run.sh.
	own := []string{"--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Getuid() != 0 {
		own = append(own, "--user", "--map-root-user")
	}
	try := "mount -t tmpfs tmpfs /run && ip netns add replica1 && ip link add bridge0 type bridge && ip link add port1 type veth peer name eth0 netns replica1"
	if out, err := exec.Command("unshare", append(own, "sh", "-c", try)...).CombinedOutput(); err != nil {
		t.Skipf("namespaces cannot be made here: %v\n%s", err, out)
	}
	programs := build(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out := output(t, exec.CommandContext(ctx, "namespaces/run.sh", programs))
	t.Logf("%s", out)
	if !strings.Contains(out, "== done") {
		t.Error("run.sh has not come to its end")
	}
}

// secretFlags creates secrets for hosts, and returns flags that replace the paths in the deployment files.
func secretFlags(t *testing.T, hosts ...string) []string {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	output(t, exec.Command("./certificates.sh", dir, "replica,"+strings.Join(hosts, ",")))
	return []string{"--tls-cert", dir + "/replica.crt", "--tls-key", dir + "/replica.key", "--tls-ca", dir + "/ca.crt",
		"--token-file", dir + "/token"}
}

// composeDefault matches ${NAME:-DEFAULT}.
var composeDefault = regexp.MustCompile(`\$\{\w+:-(\w+)\}`)

// kvd and kvctl accept every setting that the deployment files use.
func TestSettings(t *testing.T) {
	testsize.Slow(t)
	programs := build(t)
	kvd, kvctl := filepath.Join(programs, "kvd"), filepath.Join(programs, "kvctl")

	unit := find(t, "systemd/kvd.service", `(?m)^ExecStart=\S+/kvd start --config (\S+)$`)[0]
	if want := "/etc/kvd/kvd.toml"; unit[1] != want {
		t.Errorf("kvd.service reads %s, and kvd.toml says that it is %s", unit[1], want)
	}
	secrets := secretFlags(t, "10.0.0.1", "kvd1", "*.kvd-peers")
	settings := output(t, exec.Command(kvd, append([]string{"start", "--config", "systemd/kvd.toml", "--print-config"}, secrets...)...))
	if !strings.Contains(settings, `"3=10.0.0.3:7000,10.0.0.3:8000"`) {
		t.Errorf("kvd.toml has no third member:\n%s", settings)
	}

	start := exec.Command(kvd, append([]string{"start", "--id", "1", "--print-config"}, secrets...)...)
	start.Env = []string{}
	for _, s := range append(
		find(t, "compose/Dockerfile", `\b(KVD_\w+)=(\S+)`),
		find(t, "compose/compose.yaml", `(?m)^ +(KVD_\w+): (.+)$`)...) {
		start.Env = append(start.Env, s[1]+"="+composeDefault.ReplaceAllString(s[2], "$1"))
	}
	podFile := filepath.Join(t.TempDir(), "kvd-1.toml")
	write(t, podFile, podFiles(t)["kvd-1"])
	pod := exec.Command(kvd, append([]string{"start", "--config", podFile, "--print-config"}, secrets...)...)
	pod.Env = []string{}
	for _, s := range find(t, "kubernetes/kvd.yaml", `\b(KVD_\w+), value: "?([^"}\n]+)`) {
		pod.Env = append(pod.Env, s[1]+"="+s[2])
	}
	for _, printed := range []string{settings, output(t, start), output(t, pod)} {
		if !strings.Contains(printed, "forbid-founding = true") {
			t.Errorf("these settings would found a cluster in an empty directory:\n%s", printed)
		}
	}
	help := output(t, exec.Command(kvctl, "--help"))
	for _, s := range append(find(t, "compose/Dockerfile", `\bKVCTL_\w+`), find(t, "compose/compose.yaml", `\bKVCTL_\w+`)...) {
		if !strings.Contains(help, "("+s[0]+")") {
			t.Errorf("kvctl does not know %s", s[0])
		}
	}
}

func TestUnit(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip(err)
	}
	text, err := os.ReadFile("systemd/kvd.service")
	if err != nil {
		t.Fatal(err)
	}
	// kvd is not installed here, so substitute another program.
	name := filepath.Join(t.TempDir(), "kvd.service")
	if err := os.WriteFile(name, bytes.ReplaceAll(text, []byte("/usr/local/bin/kvd"), []byte("/bin/true")), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := output(t, exec.Command("systemd-analyze", "verify", name)); out != "" {
		t.Error(out)
	}
}

// The unit waits for each directory that the settings suggest, and can write to it.
func TestUnitCoversTheDirectories(t *testing.T) {
	for _, dir := range find(t, "systemd/kvd.toml", `dir = "/var/lib/([^/"]+)`) {
		find(t, "systemd/kvd.service", `(?m)^RequiresMountsFor=.*/var/lib/`+dir[1]+`\s`)
		find(t, "systemd/kvd.service", `(?m)^(StateDirectory=|ReadWritePaths=-?/var/lib/)`+dir[1]+`\s`)
	}
}

// The CA of an earlier version of the script, which strict clients refuse, is repaired without a rotation.
func TestCertificatesRepairOldCA(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script needs a Unix shell")
	}
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command("sh", "-ec", `script=$PWD/certificates.sh; cd "$0"
		openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ca.key
		openssl req -x509 -new -key ca.key -subj "/CN=kvd authority" -out ca.crt
		cp ca.crt old.crt
		"$script" . replica1
		openssl verify -x509_strict -CAfile ca.crt replica1.crt
		openssl verify -CAfile old.crt replica1.crt`, t.TempDir())
	output(t, cmd)
}

func TestAlerts(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip(err)
	}
	output(t, exec.Command("promtool", "test", "rules", "testdata/alerts_test.yml"))
}

// Services that build the same tag at the same time fail with "image already exists".
func TestComposeBuildsOnce(t *testing.T) {
	before, services, _ := strings.Cut(find(t, "compose/compose.yaml", `(?s).*`)[0][0], "\nservices:")
	if strings.Contains(before, " build:") || strings.Count(services, " build:") != 1 {
		t.Error("exactly one service must build the image, and not through the shared anchor")
	}
}

func TestCertificates(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script needs a Unix shell")
	}
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir := filepath.Join(t.TempDir(), "secrets")
	output(t, exec.Command("./certificates.sh", dir, "replica1,10.0.0.1", "replica2,kvd2,localhost,::1"))
	output(t, exec.Command("./certificates.sh", dir, "replica3")) // later, with the same CA
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	authority := x509.NewCertPool()
	if !authority.AppendCertsFromPEM(read("ca.crt")) {
		t.Fatal("ca.crt has no certificate")
	}
	for name, hosts := range map[string][]string{
		"replica1": {"10.0.0.1"}, "replica2": {"kvd2", "localhost", "::1"}, "replica3": {"replica3"},
	} {
		strict := exec.Command("openssl", "verify", "-x509_strict", "-CAfile", "ca.crt", name+".crt")
		strict.Dir = dir
		output(t, strict)
		block, _ := pem.Decode(read(name + ".crt"))
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range hosts {
			for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
				if _, err := c.Verify(x509.VerifyOptions{DNSName: host, Roots: authority, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
					t.Errorf("%s at %s: %v", name, host, err)
				}
			}
		}
	}
}
