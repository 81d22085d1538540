package exchange

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

// Reservation keeps administrative calls from getting in each other's way. It lives in a host's memory, and expires
// if its caller dies.
type Reservation struct {
	// Token identifies the call.
	Token uint64 `json:"token"`
	// Group is reserved for the incarnation Cluster. If it is empty, the host is being drained.
	Group   string         `json:"group,omitempty"`
	Cluster core.ClusterID `json:"cluster,omitempty"`
	// Directory, unless it is zero, is the only host that grants it.
	Directory uint64 `json:"directory,omitempty"`
	// Released ends the reservation. The host remembers that, because an earlier request may arrive late.
	Released bool `json:"released,omitempty"`

	expires time.Time
}

const (
	reservationTime = 10 * time.Second
	renewInterval   = 2 * time.Second
	reservationsMax = 1 << 16
)

// ErrDraining is found by its text in the errors of other hosts, which have no code for it.
var ErrDraining = errors.New("it is being drained, and takes no replica")

// Reservations holds those of one host. The zero value is ready for use.
type Reservations struct {
	mu       sync.Mutex
	held     map[uint64]Reservation
	expected map[string]time.Time // the groups that were told that this host would take a replica, and until when
}

// lock takes the lock, and drops what has expired.
func (s *Reservations) lock() {
	s.mu.Lock()
	if s.held == nil {
		s.held = map[uint64]Reservation{}
		s.expected = map[string]time.Time{}
	}

	now := time.Now()
	maps.DeleteFunc(s.held, func(_ uint64, r Reservation) bool { return now.After(r.expires) })
	maps.DeleteFunc(s.expected, func(_ string, until time.Time) bool { return now.After(until) })
}

// Apply grants, renews or releases a reservation.
func (s *Reservations) Apply(r Reservation) error {
	s.lock()
	defer s.mu.Unlock()

	old, known := s.held[r.Token]
	if old.Released {
		return nil
	}
	if (!known && len(s.held) >= reservationsMax) || (r.Group != "" && !records.IsName(r.Group)) {
		return errors.New("too many calls are in progress, or the name is invalid")
	}
	for _, other := range s.held {
		if !r.Released && !other.Released && other.Group == r.Group && other.Cluster != r.Cluster {
			return fmt.Errorf("another call is creating or restoring a group %q", r.Group)
		}
	}

	r.expires = time.Now().Add(reservationTime)
	s.held[r.Token] = r
	return nil
}

// draining needs the lock.
func (s *Reservations) draining() bool {
	for _, r := range s.held {
		if r.Group == "" && !r.Released {
			return true
		}
	}
	return false
}

// Expect notes that a replica of a group is about to arrive, so that a drain waits for it. It returns false during one.
func (s *Reservations) Expect(name string) bool {
	s.lock()
	defer s.mu.Unlock()
	if s.draining() {
		return false
	}
	if len(s.expected) < reservationsMax {
		s.expected[name] = time.Now().Add(reservationTime)
	}
	return true
}

// Arrived undoes Expect.
func (s *Reservations) Arrived(name string) {
	s.lock()
	defer s.mu.Unlock()
	delete(s.expected, name)
}

// State reports whether the host is being drained, and whether it expects a replica.
func (s *Reservations) State() (draining, expects bool) {
	s.lock()
	defer s.mu.Unlock()
	return s.draining(), len(s.expected) > 0
}

// Hold makes a reservation at some hosts, and renews it until release is called, which is necessary after an error too.
// The replies describe the group. Releasing also tells the hosts what has become of it.
func (ps *Peers) Hold(ctx context.Context, r Reservation, hosts []string) (replies []Reply, release func(), err error) {
	r.Token = rand.Uint64()
	send := func(ctx context.Context, r Reservation, hosts []string) []Reply {
		ctx, cancel := context.WithTimeout(ctx, SurveyTimeout)
		defer cancel()
		return ps.CallAll(ctx, hosts, func(int) *Request {
			return &Request{Kind: List, Groups: []string{r.Group}, Reserve: &r, Facts: ps.Catalog.FactsOf(r.Group)}
		})
	}

	// In one order, so that one of several callers gets them all.
	var asked []string
	for _, host := range addrs.Union(hosts, nil) {
		p := send(ctx, r, []string{host})[0]
		asked = append(asked, host)
		replies = append(replies, p)
		if p.Err != nil {
			err = p.Err
			break
		}
	}

	held, end := context.WithCancel(ps.Tasks.Context)
	released := make(chan struct{})
	ps.Tasks.Spawn(func() {
		defer close(released)
		for ctxtime.Sleep(held, renewInterval) {
			send(held, r, asked)
		}
		r.Released = true
		send(ps.Tasks.Context, r, asked)
	})
	return replies, func() {
		end()
		select {
		case <-released:
		case <-ctx.Done():
		case <-ps.Tasks.Context.Done():
		}
	}, err
}
