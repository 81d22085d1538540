package server

import (
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// Caller reads the start of the handshake from an inbound peer connection. It returns the ID of the replica that
// dialed, and the bytes that it has read. It is meant for proxies between replicas, which must pass those bytes on.
func Caller(r io.Reader) (id core.ReplicaID, bytes []byte, err error) { return transport.Caller(r) }

// queueBytes bounds the send queue of one peer. Beyond it messages are dropped, and the leader resends what is still
// needed. The messages of one iteration may exceed it, so that any entry that core.Limits allow gets through.
const queueBytes = 16 << 20

// peerHandler implements transport.Handler.
type peerHandler struct {
	handshaker
	receiver
}
