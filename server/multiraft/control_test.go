package multiraft

import "testing"

func TestRequestDuringCloseTakesNoSlot(t *testing.T) {
	simulate(t, 1, func(w *world) {
		h := w.nodes[0].Host
		w.nodes[0].stop()

		h.acceptRequest(nil)
		if n := len(h.serving); n != 0 {
			w.Errorf("%d slots are taken", n)
		}
	})
}
