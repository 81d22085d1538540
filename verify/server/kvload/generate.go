package kvload

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// The commands in this file follow from the type kv.Command, so that a new field is used without a change here. The model
// of a shelf predicts their replies.

// sharedFields are those whose effect depends on other clients or on time, so that a shelf's model cannot predict it.
var sharedFields = map[string]bool{
	"Session": true, "Serial": true, "Fingerprint": true, "Clock": true, "Quota": true, "Claim": true,
}

// generate returns a valid command for the shelf.
func (s *shelf) generate() (t task) {
	ttls := s.ttls
	for {
		var c kv.Command
		s.ttls = ttls
		s.fill(reflect.ValueOf(&c).Elem(), "")
		sessionOrTime := c.Op == kv.OpRegister || c.Op == kv.OpCloseSession || c.Op == kv.OpPassTime
		if c.Check() == nil && !sessionOrTime {
			return task{Command: c, modelled: c}
		}
	}
}

// enumerationMax exceeds the values of the store's operations and of most other enumerations.
const enumerationMax = 20

// fill draws the value of a field with a name.
func (s *shelf) fill(v reflect.Value, name string) {
	r := s.Random
	switch {
	case sharedFields[name]:
	case name == "Op" && v.Type() == reflect.TypeFor[kv.Op]() && r.IntN(3) == 0: // transactions have most of the fields
		v.SetUint(uint64(kv.OpTxn))
	case name == "Value":
		v.SetBytes([]byte(s.anyValue()))
	case name == "Version": // the model has other versions than the cluster, but neither has these
		v.SetUint(uint64(r.IntN(2)) * wrongVersion)
	case name == "TTL":
		v.SetUint(s.anyTTL())
	case name == "When":
		v.SetUint(uint64(r.IntN(int(kv.ExpireIfSooner) + 1)))
	case v.Type() == reflect.TypeFor[[]byte](): // never empty, which would leave a range open
		v.SetBytes([]byte(s.anyKey()))

	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			s.fill(v.Field(i), v.Type().Field(i).Name)
		}
	case v.Kind() == reflect.Slice:
		v.Grow(2)
		v.SetLen(r.IntN(3))
		for i := range v.Len() {
			s.fill(v.Index(i), name)
		}
	case v.Kind() == reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case v.CanInt():
		v.SetInt(s.anyDelta())
	case v.Kind() == reflect.Uint8:
		v.SetUint(uint64(r.IntN(enumerationMax)))
	case v.CanUint():
		v.SetUint(uint64(r.IntN(4)))
	}
}

// anyTTL returns no TTL, or one near shelfTTL. No time passes in the model, so it orders two deadlines as the cluster
// does only if their TTLs differ by more than a run lasts. Each TTL is therefore used once.
func (s *shelf) anyTTL() uint64 {
	const step = 30_000 // at least five minutes, in ticks
	offset := step * uint64(s.ttls+1)
	switch n := s.Random.IntN(6); {
	case n == 0:
		return kv.KeepTTL
	case n < 4 || offset+step > s.slack():
		return 0
	case n == 4:
		s.ttls++
		return s.ticks() - offset
	}
	s.ttls++
	return s.ticks() + offset
}

// throughServer submits a task to any member, as a program that embeds the store does.
func (s *shelf) throughServer(ctx context.Context, t *task) (r kv.Reply, o caller.Outcome, request string) {
	p := s.anyProcess()
	request = fmt.Sprintf("%v is given %+v", p, t.Command)
	if p == nil {
		return r, refused, request
	}
	if v := p.Server.Version(); v.Cluster != s.version { // it would refuse the newer fields
		return r, refused, request
	}

	bounded := t.Command
	if !bounded.ReadOnly() { // the quota is part of a command, and only kvserver adds it by itself
		bounded.Quota = s.world.Plan.QuotaBytes
	}
	command := kv.AppendCommand(nil, &bounded)
	result, err := p.Server.Submit(ctx, command)
	audit.Overwrite(command)
	switch {
	case errors.Is(err, server.ErrUnknown) || (err == nil && !p.Alive()):
		return r, unknown, request
	case err != nil:
		return r, refused, request
	}
	if err := kv.DecodeReply(result.Reply, &r); err != nil {
		s.fail(request, fmt.Sprint("the reply cannot be decoded: ", err))
	}
	return r, acknowledged, request
}
