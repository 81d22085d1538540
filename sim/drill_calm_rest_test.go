package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

func TestCalmFindsSurplusSegmentFiles(t *testing.T) {
	d, leader := recoveredDriller(t, nil)
	d.checkDiskUse()
	if d.failure != nil {
		t.Fatalf("%+v", *d.failure)
	}

	for n := range 100 {
		file, err := leader.disk.log.Files.Create(fmt.Sprintf("log-surplus-%d", n))
		if err != nil {
			t.Fatal(err)
		}
		err = file.Close()
		if err != nil {
			t.Fatal(err)
		}
	}

	d.checkDiskUse()
	if f := d.failure; f == nil || f.Property != propertyLeftovers.Name || !strings.Contains(f.Detail, "segments") {
		t.Errorf("the failure is %+v", f)
	}
}

// A replica that does not come to rest is excused by a growing log only if the run has a timer that may add entries.
func TestGrowingLogExcusesOnlyWithATimer(t *testing.T) {
	awaitRestWhileClientsWrite := func(hasTimer bool) *world {
		w, _ := quietWorld(t, 1, nil)
		if hasTimer {
			w.ownCommands["expire"] = true
		}
		leader := &w.hosts[w.leader()]
		leader.replica.SetPatience(1) // a restart would forget this

		d := &driller{clusterMonitor: w.cluster()}
		d.awaitRest(leader)
		return w
	}

	w := awaitRestWhileClientsWrite(true)
	if excused := w.result.Exemptions.Applied(exempt.GrowingLog); excused != 1 || w.failure != nil {
		t.Errorf("with a timer, the exemption has applied %d times, and the failure is %+v", excused, w.failure)
	}

	w = awaitRestWhileClientsWrite(false)
	if w.failure == nil || !strings.Contains(w.failure.Detail, "does not come to rest") {
		t.Errorf("without a timer, the failure is %+v", w.failure)
	}
}
