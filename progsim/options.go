package progsim

import (
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
)

// With turns on kinds of fault that are off by default. Call it at the start of setup.
//
//   - power-loss kills one machine or all, and loses or tears what they have not synced in their directories.
//   - posix is power-loss on a file system that promises no more than POSIX: a new, renamed or removed name is durable
//     only after a sync of its own directory.
//   - disk-error fills the disk, and makes writes or syncs fail. A process that has seen such an error may exit, and is
//     restarted before recovery is checked. It must not panic or deadlock; see [World.AllowExits].
//   - clock makes wall clocks differ and jump. Monotonic clocks and timers are not affected.
//
// All but clock need Linux on amd64 or arm64. The test fails if one of these faults never touches the program; see [Run].
func (w *World) With(faults ...string) {
	if !w.declaring("With") {
		return
	}
	for _, name := range faults {
		kind := engine.Kind(name)
		if name == "posix" {
			w.model.POSIX = true
			kind = program.PowerLoss
		}
		if err := program.CheckFault(kind); err != nil {
			w.misuse("With: %v, and posix", err)
		}
		w.model.With = append(w.model.With, kind)
		if !kernel.Disks && (kind == program.PowerLoss || kind == program.DiskError) {
			w.model.Unsupported = append(w.model.Unsupported, kind)
		}
	}
}

// Without turns kinds of fault off, for a program that is not meant to survive them. Call it in setup. The kinds are
// partition, delay, stall, reset, kill, restart, freeze, pause and slow-disk, and those of [World.With].
func (w *World) Without(faults ...string) {
	for _, name := range faults {
		if err := program.CheckFault(engine.Kind(name)); err != nil {
			w.misuse("Without: %v", err)
		}
		w.model.Without = append(w.model.Without, engine.Kind(name))
	}
}

// TimeScale names the program's longest timer that matters, such as its lease, from 1 second to 5 minutes. In half of the
// seeds, faults then last up to twice as long as that instead of 8 seconds, and the run up to eight times as long. The
// limits of 2 minutes after the faults grow to four times that timer. Call it at the start of setup.
func (w *World) TimeScale(longest time.Duration) {
	if longest < time.Second || longest > program.TimeScaleMax {
		w.misuse("the time scale must be from 1 s to %v, and is %v", program.TimeScaleMax, longest)
	} else if w.declaring("TimeScale") {
		w.model.TimeScale = longest
	}
}

// AllowExits declares that the caller's machine is fail-stop: it may call os.Exit or log.Fatal on purpose. In setup, it
// applies to all machines. Such a machine restarts a second later, and the run fails only if the exits continue after
// the faults. A panic or a deadlock still fails the run, unless the process has seen a disk error.
func (w *World) AllowExits() {
	w.onCaller("AllowExits", true, func(b *boot) { b.failStop = true })
}

// declaring reports whether the fault model can still change.
func (w *World) declaring(method string) bool {
	booted := slices.ContainsFunc(w.machines[1:], func(m *machine) bool { return m.boots > 0 })
	if booted || w.injecting {
		w.misuse("%s must be called at the start of setup, before any machine boots", method)
	}
	return !booted && !w.injecting
}
