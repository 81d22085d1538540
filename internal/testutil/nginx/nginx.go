// Package nginx runs a real nginx in front of a test's servers.
package nginx

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
)

// configuration keeps all of nginx's files in its prefix directory, and makes it one process that stays in the foreground.
// The proxy has only proxy_pass. The upstream is called localhost because nginx sends that name as the Host.
const configuration = `daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path body;
	proxy_temp_path proxy;
	fastcgi_temp_path fastcgi;
	uwsgi_temp_path uwsgi;
	scgi_temp_path scgi;
	upstream localhost { server %s; }
	server {
		listen %s;
		location / { proxy_pass http://localhost; }
	}
}
`

// Require returns the path of nginx, or skips the test.
func Require(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"nginx", "/usr/sbin/nginx"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("nginx is not installed")
	return ""
}

// Start starts an nginx that balances over the given addresses, and returns its own, on loopback. It is stopped when the
// test ends.
func Start(t *testing.T, upstreams []string) string {
	t.Helper()
	address, err := loopback.Free()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "nginx.conf")
	text := fmt.Sprintf(configuration, strings.Join(upstreams, "; server "), address)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(Require(t), "-p", dir, "-c", file, "-e", "stderr")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // it is killed
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		<-exited
	})

	for {
		if conn, err := net.Dial("tcp", address); err == nil {
			_ = conn.Close()
			return address
		}
		select {
		case <-exited:
			t.Fatal("nginx has exited")
		case <-time.After(10 * time.Millisecond):
		}
	}
}
