package main

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// The npm clients run in clients.mjs, which writes one JSON line per increment until its stdin closes.
var (
	//go:embed package.json
	packageJSON []byte
	//go:embed clients.mjs
	clientsScript []byte
	//go:embed libraries.mjs
	librariesScript []byte
)

// npmClients is the directory in which they are installed.
type npmClients struct{ dir string }

// installOthers installs the npm clients.
func installOthers(ctx context.Context) (n npmClients, err error) {
	for _, program := range []string{"npm", "node"} {
		if _, err := exec.LookPath(program); err != nil {
			return n, fmt.Errorf("redis and ioredis of npm (%w)", err)
		}
	}
	n.dir, err = os.MkdirTemp("", "clients")
	if err != nil {
		return n, err
	}
	err = errors.Join(os.WriteFile(filepath.Join(n.dir, "package.json"), packageJSON, 0o600),
		os.WriteFile(filepath.Join(n.dir, "clients.mjs"), clientsScript, 0o600),
		os.WriteFile(filepath.Join(n.dir, "libraries.mjs"), librariesScript, 0o600))
	if err == nil {
		install := exec.CommandContext(ctx, "npm", "install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts",
			"--prefer-offline")
		install.Dir = n.dir
		if out, e := install.CombinedOutput(); e != nil {
			err = fmt.Errorf("redis and ioredis of npm (%w %s)", e, out)
		}
	}
	if err != nil {
		n.remove()
		n.dir = ""
	}
	return n, err
}

func (n npmClients) remove() { _ = os.RemoveAll(n.dir) }

func (n npmClients) clients() []client {
	if n.dir == "" {
		return nil
	}
	var all []client
	for _, name := range []string{"redis", "ioredis"} {
		all = append(all, client{"npm " + name, n.version(name), n.count(name)})
	}
	return all
}

func (n npmClients) version(name string) func() string {
	return func() string {
		var p struct{ Version string }
		text, err := os.ReadFile(filepath.Join(n.dir, "node_modules", name, "package.json"))
		if err == nil {
			_ = json.Unmarshal(text, &p)
		}
		return p.Version
	}
}

func (n npmClients) count(name string) func(context.Context, *procs.Replica, string, <-chan struct{}, func(outcome)) error {
	return func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error {
		p := exec.CommandContext(ctx, "node", "clients.mjs", name, at.Redis, key, fmt.Sprint(errorPause.Milliseconds()))
		p.Dir, p.Stderr = n.dir, os.Stderr
		input, err1 := p.StdinPipe()
		output, err2 := p.StdoutPipe()
		if err := errors.Join(err1, err2, p.Start()); err != nil {
			return err
		}
		go func() {
			<-stop
			_ = input.Close()
		}()
		for lines := bufio.NewScanner(output); lines.Scan(); {
			var o struct {
				Number int64
				Error  string
				Millis float64
			}
			if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
				return fmt.Errorf("%s: %w", lines.Text(), err)
			}
			tell(outcome{o.Number, o.Error, time.Duration(o.Millis * float64(time.Millisecond))})
		}
		return p.Wait()
	}
}
