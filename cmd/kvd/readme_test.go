package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

// The commands in the README's section about a local cluster work as printed. Their output matches the comments, except
// for numbers.
func TestReadme(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot send an interrupt to one process")
	}
	testsize.VerySlow(t)
	for _, tool := range []string{"sh", "curl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	for port := range 10 {
		l, err := net.Listen("tcp", (&devCluster{port: 8000}).at(port))
		if err != nil {
			t.Skipf("the ports of kvd dev are not free: %v", err)
		}
		_ = l.Close()
	}
	root := filepath.Join("..", "..")
	readme, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "\n## A cluster on this machine\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 2 || blocks[0][1] != "go run ./cmd/kvd dev\n" {
		t.Fatalf("the section has other commands than this test knows: %q", blocks)
	}

	program := filepath.Join(t.TempDir(), "kvd")
	if out, err := exec.Command("go", "build", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	dev := exec.Command(program, "dev") // go run would leave the program running
	dev.Dir = t.TempDir()
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := dev.Process.Signal(os.Interrupt); err != nil {
			t.Error(err)
		}
		if err := dev.Wait(); err != nil {
			t.Errorf("kvd dev: %v", err)
		}
	}()
	for range 1000 {
		if c, err := net.Dial("tcp", "127.0.0.1:8000"); err == nil {
			_ = c.Close()
			break
		}
		time.Sleep(10 * time.Millisecond)
	}

	number := regexp.MustCompile(`\d+`)
	for line := range strings.Lines(blocks[1][1]) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " # ")
		cmd := exec.Command("sh", "-c", command)
		cmd.Dir = root
		out, err := cmd.Output()
		got := strings.TrimSpace(string(out))
		t.Logf("%s\n%s", command, got)
		if err != nil {
			t.Errorf("%s: %v", command, err)
		}
		if !strings.Contains(command, "status") && number.ReplaceAllString(got, "N") != number.ReplaceAllString(want, "N") {
			t.Errorf("%s\nprints %q, and the README says %q", command, got, want)
		}
	}
}
