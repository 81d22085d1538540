package serversim

import (
	"context"
	"errors"
)

// fillQuota fills the store to the brim, and keeps it full for a while. Deletes must work then, and writes afterwards.
func (s *Step) fillQuota() {
	c := s.cluster
	w := c.world
	store, ok := w.workload.(Limited)
	if !ok || w.Plan.QuotaBytes == 0 {
		return
	}
	for bytes, left := int(min(w.Plan.QuotaBytes/4, 256<<10)), 30; bytes > 0 && left > 0; left-- {
		var fits bool
		if !c.atAnyMember("a write that may exceed the quota", func(ctx context.Context, p *Process) (err error) {
			fits, err = store.Grow(ctx, p, bytes)
			return err
		}) {
			return
		}
		if !fits {
			bytes /= 4
		}
	}
	w.Logf("operator: the quota is full")
	Sleep(w.Context(), s.For/2)
	c.atAnyMember("a write after deletes", func(ctx context.Context, p *Process) error {
		if err := store.Shrink(ctx, p); err != nil {
			return err
		}
		if fits, err := store.Grow(ctx, p, 1<<10); fits || err != nil {
			return err
		}
		return errors.New("the quota is still full")
	})
}
