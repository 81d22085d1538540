package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/sim/internal/trial"
)

// checkStartsAgain checks, at the end of a run, that every replica could restart from its
// disk, whether its process runs or not, and again after it has heard lies. The trials use
// copies of the disk.
func (w *world) checkStartsAgain() {
	for i := range w.hosts {
		h := &w.hosts[i]
		if !h.joined || h.retired || h.out {
			continue
		}
		if d := h.disk.log; d != nil && !h.disk.spoilt {
			if _, err := d.OnCopy().Open(); err != nil {
				w.failAt(Safety, i, PropertyStartsAgain, "the files of the replica cannot be opened: "+err.Error())
				return
			}
		}
		liar, d := h.id%core.ReplicaID(len(w.hosts))+1, trial.Rand(digest.Word(w.hash, uint64(i)))
		if err := trial.Restart(h.config(), h.disk.memory, liar, d, &w.result.Marks); err != nil {
			h.failIf(PropertyStartsAgain, err)
			return
		}
	}
}
