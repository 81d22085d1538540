package calls

import (
	"os"
	"strings"
	"sync"
	"time"
)

// otherZones are more than a day apart, so that at any instant one of them has another date than the host's zone. Their odd
// minutes also move the hour. Their names are as long as "UTC"; see ShareZone.
var otherZones = [...]*time.Location{
	time.FixedZone("WXT", -(11*60+37)*60),
	time.FixedZone("EXT", (13*60+23)*60),
}

// initialZone is what time.Local pointed to before the tests began.
var initialZone = time.Local

// hostZone returns the zone that package time has taken from the host, or nil if the program has assigned another to
// time.Local. That one is the same on all replicas.
func hostZone() *time.Location {
	if time.Local != initialZone || time.Local == time.UTC {
		return nil
	}

	// An earlier init function may have assigned it. String also loads the zone, which would otherwise undo a change.
	switch initialZone.String() {
	case "Local", "UTC", strings.TrimPrefix(os.Getenv("TZ"), ":"):
		return initialZone
	}
	return nil
}

// ZoneAdvice follows the reason why a goroutine has kept a test from changing the zone.
const ZoneAdvice = "; set Spec.FakeClock or SEAWORTHY_FAKE_CLOCK=1, to test it in a second process"

// zoneShared is set by ShareZone.
var zoneShared bool

// ShareZone lets tests change the zone while other goroutines read it. Call it from an init function, in a process that has
// started with TZ=UTC and whose other results do not count: those goroutines get wrong local times.
//
// A change copies a whole time.Location, so a reader may see parts of two. In general that pairs one's slice with the other's
// length, and crashes. So ShareZone makes the host's zone a fixed one, like otherZones. They then differ only in pointers,
// each of which is written at once, and every mixture is a valid zone.
func ShareZone() {
	if host := hostZone(); host != nil {
		copyZone(host, time.FixedZone("UTC", 0))
	}
	zoneShared = true
}

// A zoneSwitch changes the host's zone in place, which also affects the times and pointers that refer to it already. Without
// ShareZone, no other goroutine may read the zone while enter or leave runs. The zero value is ready for use.
type zoneSwitch struct {
	mu     sync.Mutex
	saved  *time.Location // a copy of the host's zone, while that is changed
	locked string         // the reason why the zone must not change, or ""
}

// enter makes zone the local one until leave is called, unless it is nil or the switch is locked.
func (z *zoneSwitch) enter(zone *time.Location) {
	z.mu.Lock()
	defer z.mu.Unlock()
	host := hostZone()
	if zone == nil || host == nil || z.locked != "" {
		return
	}
	z.saved = new(*host)
	copyZone(host, zone)
}

func (z *zoneSwitch) leave() {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.saved != nil {
		copyZone(initialZone, z.saved)
		z.saved = nil
	}
}

// lock restores the host's zone permanently.
func (z *zoneSwitch) lock(reason string) {
	z.mu.Lock()
	if z.locked == "" {
		z.locked = reason
	}
	z.mu.Unlock()
	z.leave()
}

// reason says why enter has no effect, or returns "".
func (z *zoneSwitch) reason() string {
	z.mu.Lock()
	defer z.mu.Unlock()
	if hostZone() == nil {
		return "the program sets time.Local"
	}
	return z.locked
}

// copyZone is hidden from the race detector. That remembers the reads of goroutines which have logged a line and ended long
// ago, and cannot know that the caller has seen them end in a stack dump.
//
//go:norace
func copyZone(to, from *time.Location) { *to = *from }
