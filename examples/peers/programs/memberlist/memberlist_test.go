package memberlist

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

var names = []string{"a", "b", "c"}

// Three machines gossip over UDP and TCP, and must know each other after the faults.
func TestMemberlist(t *testing.T) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("clock")
		for _, name := range names {
			w.Machine(name, func(string) error { return gossip(w, name) })
		}
	})
}

func gossip(w *progsim.World, name string) error {
	config := memberlist.DefaultLANConfig()
	config.Name = name
	config.AdvertiseAddr = fmt.Sprint("10.0.0.", 1+name[0]-'a') // memberlist would run the program ip to find it
	list, err := memberlist.Create(config)
	if err != nil {
		return err
	}
	w.OnShutdown(func() {
		_ = list.Leave(time.Second) // the others may be unreachable
		_ = list.Shutdown()         // it never fails
	})

	// memberlist forgets dead members, so a program must join again after a partition.
	join := func(context.Context) error {
		_, err := list.Join([]string{names[rand.N(len(names))]})
		return err
	}
	w.Repeat(3*time.Second, join)
	w.Eventually("all members are known", func(ctx context.Context) error {
		if n := list.NumMembers(); n != len(names) {
			return fmt.Errorf("there are %d members; joining again: %v", n, join(ctx))
		}
		return nil
	})
	return nil
}
