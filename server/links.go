package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// HelloError reports a refused handshake between this replica and a peer, for example because they belong to different
// clusters.
type HelloError struct {
	Peer   core.ReplicaID
	What   string // the cause and the remedy
	Theirs bool   // set if the peer refused this replica, unset if this replica refused the peer
}

func (e *HelloError) Error() string { return (*transport.HelloError)(e).Error() }

func helloErrorOf(e *transport.HelloError) error { return (*HelloError)(e) }

// LinkStatus describes the connection to a peer.
type LinkStatus struct {
	Peer      core.ReplicaID `json:"peer"`
	Address   string         `json:"address"`
	State     LinkState      `json:"state"`
	RoundTrip time.Duration  `json:"round_trip_ns"`
	// ElectionTicksWanted is set if the round trip is too long for the election timeout. Raise ElectionTicks to this value
	// on all replicas.
	ElectionTicksWanted uint32 `json:"election_ticks_wanted,omitempty"`
	// Lost counts the batches of messages that were dropped because there was no connection or the send queue was full.
	Lost uint64 `json:"lost"`
	// Sent counts the bytes of the messages that were not dropped.
	Sent uint64 `json:"sent_bytes"`
	// Refused is the error of the last failed connection attempt. It is empty while the link is connected.
	Refused string `json:"refused,omitempty"`
	// ClockPPM is a lower bound on the drift between the peer's clock and this replica's over the last one to two
	// minutes, in parts per million.
	ClockPPM int `json:"clock_ppm,omitempty"`
	// Build and SupportedVersion are the peer's build and the highest cluster version that it supports, as of the
	// latest handshake.
	Build            string `json:"build,omitempty"`
	SupportedVersion uint32 `json:"supported_version,omitempty"`
}

// LinkState is the state of the connection to a peer.
type LinkState = transport.LinkState

// The states of a link.
const (
	LinkIdle      = transport.LinkIdle      // "idle": the peer's address is unknown
	LinkDialing   = transport.LinkDialing   // "dialing": a connection attempt is in progress
	LinkConnected = transport.LinkConnected // "connected": messages are being sent
	LinkBackoff   = transport.LinkBackoff   // "backoff": the last attempt failed; waiting to retry
	LinkClosed    = transport.LinkClosed    // "closed": the server is closed
)
