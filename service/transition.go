package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// This file keeps a call out of the log while a member may run a build that cannot execute it. A replica knows that from
// the build that it has replaced, and from what its peers announce.

// announcementOf returns what a replica tells its peers: the ID of its schema and, if they fit, the names of its
// commands. Each word ends with a space.
func announcementOf(s *schema.Schema) string {
	id := s.ID() + " "
	names := strings.Join(slices.Sorted(maps.Keys(s.Commands)), " ") + " "
	if len(id)+len(names) > serverenv.AnnouncementBytesMax {
		return id
	}
	return id + names
}

// lacks reports whether an announcement shows that its build does not have a command.
func lacks(announcement, command string) bool {
	_, names, _ := strings.Cut(announcement, " ")
	return names != "" && !strings.Contains(announcement, " "+command+" ")
}

// isOver reports whether no member can run the earlier build of a transition any more.
func isOver(t *schema.Transition, running *server.Server) bool {
	if t.Old == nil {
		return true
	}
	if t.IsUpgrade() {
		return running.Version().Cluster > t.Old.Version
	}

	own := serverenv.EnvOf(running).Announcement
	same := true
	serverenv.BuildsOf(running).EachAnnouncement(func(_ core.ReplicaID, theirs string) { same = same && theirs == own })
	return same
}

// checkAllowed returns an error if the version in effect does not allow a command.
func (r *Replica) checkAllowed(ctx context.Context, c *machine.Call, op *machine.Op) error {
	if r.refusal(c, op) == nil {
		return nil
	}
	if err := r.node.Barrier(ctx); err != nil { // this replica may lag behind the upgrade
		return err
	}
	return r.refusal(c, op)
}

// refusal is checkAllowed by what this replica knows at the moment.
func (r *Replica) refusal(c *machine.Call, op *machine.Op) (err error) {
	running := r.node.Server
	if op.Since > running.Version().Cluster {
		return notInEffect(c.Name, op)
	}

	if t := r.transition.Load(); t != nil && !isOver(t, running) {
		if why := t.CheckCall(c.Name, c.Argument); why != nil {
			return node.NewError("refused", fmt.Sprintf("%s is refused until the upgrade has taken effect on all members, "+
				"because one may still run the earlier build, and %v", c.Name, why))
		}
	}

	own := serverenv.EnvOf(running).Announcement
	serverenv.BuildsOf(running).EachAnnouncement(func(member core.ReplicaID, theirs string) {
		if theirs != own && lacks(theirs, c.Name) {
			err = node.NewError("refused", fmt.Sprintf("%s is refused until all members have that command; the build "+
				"of replica %d lacks it", c.Name, member))
		}
	})
	return err
}

func notInEffect(name string, op *machine.Op) error {
	return node.NewError("refused", fmt.Sprintf(
		"%s needs version %d, which takes effect once every member runs a build that has it", name, op.Since))
}

// transitionPause is the time between the attempts of awaitTransition.
const transitionPause = 100 * time.Millisecond

// awaitTransition waits until a transition is over, and the replica has applied all commands from before that. It
// returns false if the replica stops first.
func awaitTransition(t *schema.Transition, running *server.Server) bool {
	for {
		if isOver(t, running) {
			ctx, cancel := context.WithTimeout(context.Background(), node.RequestTime)
			err := running.Barrier(ctx)
			cancel()
			if err == nil {
				return true
			}
		}

		select {
		case <-running.Done():
			return false
		case <-time.After(transitionPause):
		}
	}
}
