package kv_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// The linearizability model encodes replies with the same functions as the store, so a simulation would not notice a
// field that is decoded as another one.
func TestEachReplyFieldSurvivesEncoding(t *testing.T) {
	for set := range uint64(1 << 5) {
		for _, number := range []int64{-1, 0, 1} {
			want := kv.Reply{
				Status: kv.StatusOK, Number: number,
				Version: set & 1, Count: set & 2, Session: set & 4, Deadline: set & 8, More: set&16 != 0,
			}
			var got kv.Reply
			err := kv.DecodeReply(kv.AppendReply(nil, &want), &got)
			if err != nil || got.Status != want.Status || got.Version != want.Version || got.Number != want.Number ||
				got.Count != want.Count || got.Session != want.Session || got.Deadline != want.Deadline || got.More != want.More {
				t.Errorf("%+v is decoded as %+v; error: %v", want, got, err)
			}
		}
	}
}
