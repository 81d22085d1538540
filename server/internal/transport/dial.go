package transport

import (
	"context"
	"slices"
)

// dial makes one round: it tries each address at which the peer may be, the most likely one first. If none works, it returns
// the error of the configured one.
func (k *Link) dial(ctx context.Context, configured string) (_ *Conn, failure error) {
	defer k.t.handler.Report(Event{Kind: Tried, Peer: k.id})
	select {
	case <-k.peerConnected: // it precedes this round
	default:
	}
	all := k.t.handler.Addresses(k.id, configured)
	if i := slices.Index(all, k.worked); i > 0 && configured == k.workedFor {
		all[0], all[i] = all[i], all[0]
	}

	// The addresses after the first are often former ones, at each of which a dial waits for handshakeTimeout. A peer that was
	// only restarting must not wait for that, so the first address is retried beside them. The retry ends the round only if it
	// succeeds, because the first address may be the former one.
	ctx, endRound := context.WithCancel(ctx)
	defer endRound()
	retried := make(chan *Conn, 1)
	for i, address := range all {
		if i == 1 {
			k.t.running.Go(func() {
				if c := k.dialWhenPeerConnects(ctx, all[0]); c != nil {
					retried <- c
					endRound()
				}
			})
		}

		c, err := k.t.dial(ctx, k, address)
		if err == nil {
			// If the retry succeeds too, its connection stays open, because the peer may use it as the express lane.
			k.worked, k.workedFor = address, configured
			return c, nil
		}
		select {
		case c := <-retried:
			k.worked, k.workedFor = all[0], configured
			return c, nil
		default:
		}
		if address == configured {
			failure = err
		}
	}
	k.worked = ""
	return nil, failure
}

// dialWhenPeerConnects dials an address each time that the peer connects, which shows that it is up, until a dial succeeds. It
// returns nil if ctx ends first.
func (k *Link) dialWhenPeerConnects(ctx context.Context, address string) *Conn {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.peerConnected:
		}
		if c, err := k.t.dial(ctx, k, address); err == nil {
			return c
		}
	}
}
