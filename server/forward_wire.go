package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// The frames of forwarding, in protocol 2. Numbers are unsigned varints, and each frame ends with u32(crc32c) of the
// bytes before it.
//
//	request   0xf3 id term kind body
//	  kind 0  the command
//	  kind 1  ifSet if.term if.index n n × { kind priority id length address }
//	  kind 2  target
//	answer    0xf4 id outcome reason leader index time reply
//
// outcome is a replica.AnswerKind and reason a core.RefusalReason. The reply to a change is the leader's committed
// configuration.
const (
	requestByte = 0xf3
	answerByte  = 0xf4

	// operationsMax is above the number of operations that the core accepts in one change.
	operationsMax = 256
)

var (
	errForwardFrame = errors.New("malformed frame of a forwarded request")
	errControlFrame = errors.New("malformed control frame")
)

type forwardAnswer struct {
	id      uint64
	outcome replica.AnswerKind
	reason  core.RefusalReason
	leader  core.ReplicaID
	index   core.Index
	time    uint64
	reply   []byte
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// sealFrame appends the checksum of the payload, and completes the frame.
func sealFrame(b []byte, frame, payload int) []byte {
	return wire.EndFrame(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[payload:], castagnoli)), frame)
}

// appendControlFrame appends a frame that consists of a kind and numbers.
func appendControlFrame(dst []byte, kind byte, numbers ...uint64) []byte {
	b := wire.BeginFrame(dst)
	return sealFrame(appendNumbers(append(b, kind), numbers...), len(dst), len(b))
}

func appendForwardRequest(dst []byte, id uint64, r *request) []byte {
	b := wire.BeginFrame(dst)
	payload := len(b)
	b = appendNumbers(append(b, requestByte), id, uint64(r.term), uint64(r.kind))
	switch r.kind {
	case requestPropose:
		b = append(b, r.data...)
	case requestChange:
		ifSet := uint64(0)
		if r.change.IfSet {
			ifSet = 1
		}
		b = appendNumbers(b, ifSet, uint64(r.change.If.Term), uint64(r.change.If.Index), uint64(len(r.change.Operations)))
		for _, op := range r.change.Operations {
			address := op.Address[:min(len(op.Address), confchange.AddressBytesMax+1)] // the leader refuses it either way
			b = append(appendNumbers(b, uint64(op.Kind), uint64(op.Priority), uint64(op.ID), uint64(len(address))), address...)
		}
	case requestTransfer:
		b = appendNumbers(b, uint64(r.target))
	}
	return sealFrame(b, len(dst), payload)
}

func appendForwardAnswer(dst []byte, a *forwardAnswer) []byte {
	b := wire.BeginFrame(dst)
	payload := len(b)
	b = appendNumbers(append(b, answerByte), a.id, uint64(a.outcome), uint64(a.reason), uint64(a.leader), uint64(a.index), a.time)
	return sealFrame(append(b, a.reply...), len(dst), payload)
}

// frameDecoder reads the fields of a frame. After a failure it returns zeros.
type frameDecoder struct {
	rest   []byte
	failed bool
}

func newFrameDecoder(frame []byte) frameDecoder {
	end := len(frame) - 4
	if end < 1 || crc32.Checksum(frame[:end], castagnoli) != binary.LittleEndian.Uint32(frame[end:]) {
		return frameDecoder{failed: true}
	}
	return frameDecoder{rest: frame[1:end]}
}

func (d *frameDecoder) numberUpTo(limit uint64) uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > limit {
		d.rest, d.failed = nil, true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *frameDecoder) number() uint64 { return d.numberUpTo(1<<64 - 1) }

func (d *frameDecoder) byte() uint8 { return uint8(d.numberUpTo(255)) }

func (d *frameDecoder) text() string {
	n := d.number()
	if n > uint64(len(d.rest)) {
		d.rest, d.failed = nil, true
		return ""
	}
	text := string(d.rest[:n])
	d.rest = d.rest[n:]
	return text
}

// decodeForwardRequest returns a request that shares no memory with frame.
func decodeForwardRequest(frame []byte) (id uint64, r *request, err error) {
	d := newFrameDecoder(frame)
	id = d.number()
	r = &request{term: core.Term(d.number()), kind: requestKind(d.numberUpTo(uint64(requestTransfer)))}
	switch r.kind {
	case requestPropose:
		r.data, d.rest = bytes.Clone(d.rest), nil
	case requestChange:
		r.change.IfSet = d.numberUpTo(1) == 1
		r.change.If = core.EntryID{Term: core.Term(d.number()), Index: core.Index(d.number())}
		for n := d.numberUpTo(operationsMax); n > 0 && !d.failed; n-- {
			r.change.Operations = append(r.change.Operations, core.Operation{
				Kind: confchange.OperationKind(d.byte()), Priority: d.byte(), ID: core.ReplicaID(d.number()), Address: d.text()})
		}
	case requestTransfer:
		r.target = core.ReplicaID(d.number())
	}
	if d.failed || len(d.rest) > 0 || r.term == 0 {
		return 0, nil, errForwardFrame
	}
	return id, r, nil
}

// decodeForwardAnswer returns an answer that shares no memory with frame.
func decodeForwardAnswer(frame []byte) (forwardAnswer, error) {
	d := newFrameDecoder(frame)
	a := forwardAnswer{id: d.number(), outcome: replica.AnswerKind(d.numberUpTo(uint64(replica.AnswerUnknown))),
		reason: core.RefusalReason(d.byte()), leader: core.ReplicaID(d.number()), index: core.Index(d.number()), time: d.number()}
	if d.failed || a.outcome == 0 {
		return forwardAnswer{}, errForwardFrame
	}
	a.reply = bytes.Clone(d.rest)
	return a, nil
}
