package progsim_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// A register keeps one value in a file, behind HTTP.
type register struct {
	mu   sync.Mutex
	file string
	// early makes it acknowledge a write before it replaces the file.
	early bool
}

func (r *register) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	value, err := io.ReadAll(req.Body)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
	case req.Method == http.MethodGet:
		if value, err = os.ReadFile(r.file); err == nil || errors.Is(err, fs.ErrNotExist) {
			_, err = w.Write(value)
		}
	case r.early:
		w.Header().Set("Content-Length", "0")
		err = errors.Join(http.NewResponseController(w).Flush(), r.store(value))
	default:
		err = r.store(value)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (r *register) store(value []byte) error {
	f, err := os.Create(r.file + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(value)
	return errors.Join(err, f.Sync(), f.Close(), os.Rename(f.Name(), r.file))
}

func send(ctx context.Context, client *http.Client, method, host, value string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+host, strings.NewReader(value))
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "", errors.Join(err, progsim.ErrRefused)
	} else if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(body), err
}

// registers runs two registers, each with a client.
func registers(w *progsim.World, early bool) {
	for _, host := range []string{"a", "b"} {
		w.Machine(host, func(dir string) error {
			server := &http.Server{Handler: &register{file: filepath.Join(dir, "value"), early: early}}
			w.OnShutdown(func() { _ = server.Close() })
			path, err := filepath.Abs(dir)
			fmt.Println("serving", path, err)
			return server.ListenAndServe()
		})
		client := &http.Client{Transport: new(http.Transport)}
		read := func(ctx context.Context) error {
			call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
			return w.Call(host, linearizability.Register{}, call.Input(), func() ([]byte, error) {
				value, err := send(ctx, client, http.MethodGet, host, "")
				if err != nil {
					return nil, errors.Join(err, progsim.ErrRefused)
				}
				return linearizability.Found(value, value != ""), nil
			})
		}
		w.Repeat(200*time.Millisecond, func(ctx context.Context) error {
			if rand.IntN(3) > 0 {
				return read(ctx)
			}
			call := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: fmt.Sprint(rand.Int())}
			return w.Call(host, linearizability.Register{}, call.Input(), func() ([]byte, error) {
				_, err := send(ctx, client, http.MethodPut, host, call.A)
				return linearizability.Done(true), err
			})
		})
		w.Eventually("a read succeeds", read)
	}
}

func TestRegisters(t *testing.T) {
	t.Setenv("SEAWORTHY_SKIP_UNSUPPORTED", "1")
	progsim.Run(t, 10, func(w *progsim.World) { registers(w, false) })
}
