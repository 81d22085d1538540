package main

import (
	"log/slog"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

func TestMemoryIsDivided(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		store                     storeOptions
		logFlag                   uint64
		quota, index, logInMemory uint64
	}{
		{storeOptions{memory, 0, 0}, 0, 0, 0, 0},
		{storeOptions{memory, 0, 4000 * mib}, 0, 1000 * mib, 0, 0},
		{storeOptions{memory, 0, 240 * mib}, 0, 60 * mib, 0, 40 * mib},
		{storeOptions{memory, 99 * mib, 240 * mib}, 50 * mib, 99 * mib, 0, 50 * mib},
		{storeOptions{"bbolt", 0, 240 * mib}, 0, 0, 60 * mib, 40 * mib},
		{storeOptions{"bbolt", 9000 * mib, 240 * mib}, 0, 9000 * mib, 60 * mib, 40 * mib},
	} {
		config, o := server.Config{LogMemoryBytes: c.logFlag}, kvserver.Options{}
		c.store.limit(&config, &o)
		if o.QuotaBytes != c.quota || o.MemoryBytes != c.index || config.LogMemoryBytes != c.logInMemory {
			t.Errorf("%+v: got %d, %d and %d", c, o.QuotaBytes, o.MemoryBytes, config.LogMemoryBytes)
		}
	}
}

func TestLogGrowsOnlyWithAStoreInMemory(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		store   storeOptions
		logFlag uint64
		percent uint32
	}{
		{storeOptions{memory, 0, 0}, 0, logPercent},
		{storeOptions{memory, 0, 6 * gib}, 0, logPercent},
		{storeOptions{memory, 4 * gib, 6 * gib}, 0, 25},
		{storeOptions{memory, 0, 6 * gib}, gib, 0},
		{storeOptions{"bbolt", 0, 6 * gib}, 0, 0},
	} {
		config := server.Config{LogMemoryBytes: c.logFlag}
		c.store.limit(&config, &kvserver.Options{})
		if config.LogMemoryPercent != c.percent {
			t.Errorf("%+v: got %d%%", c, config.LogMemoryPercent)
		}
	}
}

func TestWritesAreRefusedBeforeMemoryRunsOut(t *testing.T) {
	peers, clients, _ := strings.Cut(addresses(t), ",")
	c := server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Founding: []core.Member{{ID: 1, Address: peers + " " + clients}}}
	p, err := launch(c, storeOptions{engine: memory, memory: 4 << 20}, peers, clients, "", openAccess(), false, 100,
		slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer p.kill()
	status := func(method string, key int) int {
		body := ""
		if method == http.MethodPut {
			body = strings.Repeat("x", 100_000)
		}
		q, _ := http.NewRequest(method, "http://"+clients+"/v1/kv/"+strconv.Itoa(key), strings.NewReader(body))
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		return r.StatusCode
	}
	for v := p.replica.Version(); v.Cluster < v.Supported; v = p.replica.Version() {
		status(http.MethodPut, 0)
	}
	n := 0
	for n < 20 && status(http.MethodPut, n) == http.StatusOK {
		n++
	}
	if a, b, c := status(http.MethodPut, n), status(http.MethodDelete, 0), status(http.MethodPut, n); n != 10 || a != 507 || b != 200 || c != 200 {
		t.Errorf("%d values fit into a quarter of 4 MiB; then a put gets %d, a delete %d, and a put %d", n, a, b, c)
	}
}

func TestCopyOfAnInterruptedCompactionIsRemoved(t *testing.T) {
	dir := t.TempDir()
	copied := filepath.Join(dir, engineFile+bolt.CompactSuffix)
	write(t, filepath.Join(dir, "log", "LOCK"), "")
	write(t, copied, "")
	if _, _, err := newStore(memory, &server.Config{Dir: dir}); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(copied); left != nil {
		t.Error(left)
	}
}
