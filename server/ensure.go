package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// The leader refuses a change that has been made already, so a caller that repeats one after an unknown outcome would get
// an error. The refusal comes with the leader's committed configuration, which shows whether there is anything left to do.

// ensure makes a change of one operation, or finds it made. It returns the leader's committed configuration, so that
// nothing that can fail has to follow a change that has taken effect.
func (f *forwarder) ensure(ctx context.Context, op core.Operation) (core.Configuration, error) {
	for {
		lead := f.published.leadership()
		committed, err := f.submitChange(ctx, core.Change{Operations: []core.Operation{op}})
		refused, _ := errors.AsType[*RefusedError](err)
		switch made := achieved(&committed, &op); {
		case refused == nil, errors.Is(err, ErrNotLeader), errors.Is(err, ErrBusy):
			return committed, err
		case !made && refused.Reason == core.RefusedUsedID:
			return committed, usedID(&committed, &op)
		case !made:
			return committed, err
		case op.Kind == confchange.Remove: // a removal is never undone
			return committed, nil
		}

		// The refusal may come from a deposed leader, whose successor has undone the change. After a barrier, this replica
		// has every change that was committed before the call.
		err = f.caller.catchUp(ctx)
		temporary := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrBusy)
		switch {
		case err == nil && achieved(&f.published.membership().latest, &op):
			return committed, nil
		case err == nil:
			err = &RefusedError{Reason: core.RefusedChangePending}
		case !temporary, errors.Is(err, ErrDiverged):
			return committed, err
		}
		if !f.awaitRetry(ctx, lead) {
			return committed, err
		}
	}
}

// achieved reports whether a configuration is what an operation asks for.
func achieved(c *core.Configuration, op *core.Operation) bool {
	atAddress := c.Has(op.ID) && c.Member(op.ID).Address == op.Address
	switch op.Kind {
	case confchange.AddVoter:
		return atAddress && willVote(c, op.ID)
	case confchange.AddLearner:
		return atAddress && !willVote(c, op.ID)
	case confchange.Update:
		return atAddress
	case confchange.Promote:
		return willVote(c, op.ID)
	case confchange.Demote:
		return c.Has(op.ID) && !willVote(c, op.ID)
	case confchange.Remove:
		return op.ID != 0 && c.Retired(op.ID)
	}
	return false
}

func willVote(c *core.Configuration, id core.ReplicaID) bool { return c.Votes(id) || c.Promotes(id) }

// usedID explains why op cannot add its replica to a configuration.
func usedID(c *core.Configuration, op *core.Operation) *RefusedError {
	next := fmt.Sprintf("the next free one is %d", c.HighestID()+1)
	var why string
	switch {
	case !c.Has(op.ID):
		why = "this id was removed, or is not above all removed ones; " + next
	case c.Member(op.ID).Address == op.Address:
		why = fmt.Sprintf("replica %d is already a member of the other kind; promote or demote it", op.ID)
	default:
		why = fmt.Sprintf("replica %d is already a member with other addresses; update them if it has moved, or use a new id; %s",
			op.ID, next)
	}
	return &RefusedError{Reason: core.RefusedUsedID, cause: overload(why)}
}

// addVoter implements Server.AddVoter.
func (f *forwarder) addVoter(ctx context.Context, id core.ReplicaID, address string) error {
	added, err := f.ensure(ctx, core.Operation{Kind: confchange.AddVoter, ID: id, Address: address})
	if err != nil {
		return err
	}

	// The replica has become a member, so no error from here on may say that the call had no effect.
	for c := &added; !c.Votes(id); {
		switch {
		case !willVote(c, id):
			return fmt.Errorf("%w: replica %d was added, but another change has removed or demoted it", ErrUnknown, id)
		case isClosed(f.lifetime.done), f.removed(f.published.leadership()):
			return fmt.Errorf("%w: replica %d was added, but this one has stopped or left; ask another member", ErrUnknown, id)
		case ctx.Err() != nil:
			return fmt.Errorf("%w: replica %d was added, and will vote once it has caught up; check that it runs at %q, and "+
				"see the leader's log: %w", ErrUnknown, id, peerAddress(address), ctx.Err())
		}
		ctxtime.Sleep(ctx, f.tick)
		if own := &f.published.membership().committed; own.Index > c.Index { // a follower may lag
			c = own
		}
	}
	return nil
}

// removeMember implements Server.RemoveMember.
func (f *forwarder) removeMember(ctx context.Context, id core.ReplicaID) error {
	op := core.Operation{Kind: confchange.Remove, ID: id}
	for {
		_, err := f.ensure(ctx, op)
		// A replica that has removed itself loses its leader, and possibly the answer, but may have seen the commit.
		if err == nil || achieved(&f.published.membership().committed, &op) {
			return nil
		}

		// A voter that has just been added may still be applying the log.
		refused, _ := errors.AsType[*RefusedError](err)
		if refused == nil || refused.Reason != core.RefusedQuorumSilent || !f.awaitRetry(ctx, f.published.leadership()) {
			return err
		}
	}
}
