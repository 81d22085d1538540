package server

import (
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// sizedAs is a state machine that claims a size.
type sizedAs struct {
	*hooked
	bytes uint64
}

func (s sizedAs) StateBytes() uint64 { return s.bytes }

func TestLogGrowsWithTheStateAndIsDroppedWhenIdle(t *testing.T) {
	const command = 96 << 10
	for _, c := range []struct {
		name       string
		percent    uint32
		commands   int
		busy, idle int // commands in memory
	}{
		// A snapshot is due at 2,000,000 bytes, or at 500,000 when idle. The command that makes it due is not in it.
		{"long log", 50, 15, 15, 0},
		{"short log", 50, 3, 3, 3},
		{"full log", 50, 23, 3, 3},
		// It is due at 419,430 bytes.
		{"fixed limit", 0, 11, 3, 3},
	} {
		inLab(t, func(l *lab) {
			s := l.start(1, foundedBy(1), func(config *Config) {
				config.Machine, config.Limits = sizedAs{&hooked{}, 10_000_000}, core.DefaultLimits()
				config.LogMemoryBytes, config.LogMemoryPercent, config.Limits.TrailingBytes = 1<<20, c.percent, 0
			})
			for range c.commands {
				l.write(s, command)
				time.Sleep(time.Second / 2)
			}
			busy := int(l.logInMemory(s) / command)
			time.Sleep(time.Minute)
			if idle := int(l.logInMemory(s) / command); busy != c.busy || idle != c.idle {
				t.Errorf("%s: %d commands are in memory after the last, and %d later; want %d and %d", c.name, busy, idle, c.busy, c.idle)
			}
		})
	}
}
