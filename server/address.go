package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/address"
)

// ErrAddress means that a member's peer address is malformed, belongs to another member, or is a wildcard such as
// 0.0.0.0 although some member is on another machine. The request had no effect.
var ErrAddress = errors.New("server: invalid member address")

// refusedAddress stands for ErrAddress in the answer to a forwarded change. The core does not use this value.
const refusedAddress core.RefusalReason = 0x80

// SplitAddress splits a member's address at the first space, into the address for peers and the rest, which is for
// clients. "10.0.0.1:7000 10.0.0.1:8000" yields "10.0.0.1:7000" and "10.0.0.1:8000".
func SplitAddress(address string) (peers, clients string) {
	peers, clients, _ = strings.Cut(address, " ")
	return peers, clients
}

func peerAddress(address string) string {
	peers, _ := SplitAddress(address)
	return peers
}

// checkAddress validates the address of m beside those of the other members. With a custom Config.Dial, addresses need
// not be HOST:PORT.
func (s *Server) checkAddress(m core.Member, members []core.Member) error {
	own := peerAddress(m.Address)
	if own == "" {
		return nil
	}
	if strings.ContainsFunc(own, unicode.IsControl) {
		return fmt.Errorf("%w: %q contains control characters", ErrAddress, own)
	}
	if err := address.CheckSyntax(own); err != nil && s.dialsTCP {
		return fmt.Errorf("%w: replica %d: %w", ErrAddress, m.ID, err)
	}
	// A wildcard leads every replica to its own machine, which works only if they all share one.
	remote := func(a string) bool { return a != "" && !address.IsLoopback(a) && !address.IsWildcard(a) }
	for _, other := range members {
		switch theirs := peerAddress(other.Address); {
		case other.ID == m.ID:
		case address.Same(own, theirs):
			return fmt.Errorf("%w: replicas %d and %d would both have %q; give each its own, or remove the old one first",
				ErrAddress, other.ID, m.ID, own)
		case address.IsWildcard(own) && remote(theirs):
			return fmt.Errorf("%w: replica %d: %w", ErrAddress, m.ID, address.Check(own))
		case address.IsWildcard(theirs) && remote(own) && !slices.ContainsFunc(members, func(o core.Member) bool {
			return o.ID == m.ID
		}):
			return fmt.Errorf("%w: first update replica %d: %w", ErrAddress, other.ID, address.Check(theirs))
		}
	}
	return nil
}

// checkFounders validates the addresses of a new cluster. Nothing dials a sole founder, so its address may be anything.
func (s *Server) checkFounders(founders []core.Member) error {
	for _, m := range founders {
		if err := s.checkAddress(m, founders); err != nil && len(founders) > 1 {
			return err
		}
	}
	return nil
}

// checkChange validates the addresses that a change sets in c.
func (s *Server) checkChange(c *core.Configuration, change *core.Change) error {
	members := slices.Clone(c.Members)
	var changed []core.Member
	for _, op := range change.Operations {
		m := core.Member{ID: op.ID, Address: op.Address}
		at := slices.IndexFunc(members, func(m core.Member) bool { return m.ID == op.ID })
		switch op.Kind {
		case confchange.Remove:
			if at >= 0 {
				members = slices.Delete(members, at, at+1)
			}
		case confchange.AddLearner, confchange.AddVoter:
			if !c.Has(op.ID) && !c.Retired(op.ID) { // otherwise the core refuses the ID
				changed = append(changed, m)
			}
		case confchange.Update:
			if at >= 0 {
				members[at] = m
			}
			// A replica that has moved may be at the former address of another one that has moved too.
			own := peerAddress(op.Address)
			if c.Has(op.ID) && own != peerAddress(c.Member(op.ID).Address) && own != s.addresses.announcedBy(op.ID) {
				changed = append(changed, m)
			}
		}
	}
	for _, m := range changed {
		if len(m.Address) > confchange.AddressBytesMax {
			continue // the core refuses it
		}
		if err := s.checkAddress(m, members); err != nil {
			return err
		}
		members = append(members, m)
	}
	return nil
}
