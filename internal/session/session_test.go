package session

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Whatever the order of serials and fingerprints, a session executes only a serial above all earlier ones. It repeats the
// reply to the latest one unless two known fingerprints differ, and calls every earlier one old.
func TestVerdictsFollowTheSerials(t *testing.T) {
	limits := Limits{SessionsMax: 1, SessionBytesMax: 100}
	for seed := range uint64(200) {
		rng, table := rand.New(rand.NewPCG(seed, 1)), NewTable()
		table.Register(limits, 1, 0)
		latest, latestReply := Request{}, ""
		for now := range uint64(20) {
			c := Request{Session: 1, Serial: 1 + rng.Uint64N(latest.Serial+2), Fingerprint: rng.Uint64N(3)}
			want, wantReply := Outcome{Verdict: Repeated}, latestReply
			switch {
			case c.Serial > latest.Serial:
				want = Outcome{Verdict: Executed, Gap: c.Serial != latest.Serial+1}
				latest, latestReply = c, fmt.Sprint(now)
				wantReply = latestReply
			case c.Serial < latest.Serial:
				want, wantReply = Outcome{Verdict: Old}, ""
			case min(c.Fingerprint, latest.Fingerprint) != 0 && c.Fingerprint != latest.Fingerprint:
				want, wantReply = Outcome{Verdict: Reused}, ""
			}

			reply, got := table.Apply(limits, c, now, nil, func(b []byte) []byte { return fmt.Append(b, now) })
			if got != want || string(reply) != wantReply {
				t.Fatalf("seed %d: with the latest request %+v, %+v gets %+v and %q, want %+v and %q", seed, latest, c, got, reply, want, wantReply)
			}
		}
	}
}

// A snapshot from a faulty peer may have a session whose ID a later entry issues.
func TestRegisterReplacesASessionWithItsID(t *testing.T) {
	limits, table := Limits{SessionsMax: 4, SessionBytesMax: 100, SessionTicks: 10}, NewTable()
	table.Add(&Session{ID: 7, Serial: 1, Reply: []byte("old")})
	table.Register(limits, 7, 1)
	if table.Len() != 1 || table.Bytes() != 0 {
		t.Fatalf("the table has %d sessions with %d bytes, want only the new one", table.Len(), table.Bytes())
	}
	if !table.Expire(limits, 100) || table.Len() != 0 {
		t.Errorf("after the expiry, the table has %d sessions", table.Len())
	}
}
