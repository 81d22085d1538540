package core_test

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func configThatStarts() core.Config {
	return core.Config{ID: 1, Cluster: 1, Boot: 1, ElectionTicks: 10, HeartbeatTicks: 1, Limits: core.DefaultLimits()}
}

func TestNewRejectsEachInconfigThatStarts(t *testing.T) {
	if _, err := core.New(configThatStarts(), core.State{}); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*core.Config){
		"no ID":               func(c *core.Config) { c.ID = 0 },
		"no cluster":          func(c *core.Config) { c.Cluster = 0 },
		"no boot number":      func(c *core.Config) { c.Boot = 0 },
		"no heartbeat":        func(c *core.Config) { c.HeartbeatTicks = 0 },
		"rare heartbeats":     func(c *core.Config) { c.HeartbeatTicks = c.ElectionTicks/3 + 1 },
		"no EntryBytes":       func(c *core.Config) { c.Limits.EntryBytes = 0 },
		"no MessageBytes":     func(c *core.Config) { c.Limits.MessageBytes = 0 },
		"no InflightMessages": func(c *core.Config) { c.Limits.InflightMessages = 0 },
		"no InflightBytes":    func(c *core.Config) { c.Limits.InflightBytes = 0 },
		"no UnappliedBytes":   func(c *core.Config) { c.Limits.UnappliedBytes = 0 },
		"no ApplyBytes":       func(c *core.Config) { c.Limits.ApplyBytes = 0 },
		"no ChunkBytes":       func(c *core.Config) { c.Limits.ChunkBytes = 0 },
		"no Reads":            func(c *core.Config) { c.Limits.Reads = 0 },
		"huge entries":        func(c *core.Config) { c.Limits.EntryBytes = core.LimitBytesMax + 1 },
		"huge window":         func(c *core.Config) { c.Limits.InflightMessages = 1 << 31 },
	} {
		c := configThatStarts()
		change(&c)
		if _, err := core.New(c, core.State{}); !errors.Is(err, core.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", name, err)
		}
	}
}

// A change of timeouts must be finished or taken back before the next one begins.
func TestTimeoutChangesDoNotOverlap(t *testing.T) {
	r, err := core.New(configThatStarts(), core.State{})
	if err != nil {
		t.Fatal(err)
	}
	var out core.Ready
	for _, step := range []struct {
		name       string
		election   uint32
		everywhere bool
		want       error
	}{
		{"begin a change", 11, false, nil},
		{"begin a second one", 12, false, core.ErrConfig},
		{"finish another one than was begun", 12, true, core.ErrConfig},
		{"finish the first", 11, true, nil},
		{"begin the second", 12, false, nil},
		{"take it back", 11, false, nil},
		{"exceed the bound", 1 << 30, false, core.ErrConfig},
	} {
		s := r.Settings()
		s.ElectionTicks, s.Everywhere = step.election, step.everywhere
		if err := r.Step(&core.Input{Kind: core.InputConfigure, Settings: s}, &out); !errors.Is(err, step.want) {
			t.Fatalf("%s: got %v, want %v", step.name, err, step.want)
		}
		if err := r.CheckInvariants(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
	}
}
