package kvload

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// sharedBucket is the bucket that all clients use. Every bucket operation is a command or query of the store, so the
// model knows the right answer.
const sharedBucket = kv.Bucket("b")

// A bucketTurn records a put into the bucket.
type bucketTurn struct {
	put     bool
	deleted uint64 // Workload.bucketsDeleted when the put began
}

// bucket makes the next operation one on the bucket. The bucket is deleted as often as it is created, so sometimes
// while another client's put is in flight.
func (k *caller) bucket() {
	c, name := &k.command, strconv.Itoa(k.pick(4))
	switch k.pick(8) {
	case 0, 1:
		*c = sharedBucket.Create()
	case 2, 3:
		*c = sharedBucket.Delete()
	case 4:
		*c = sharedBucket.Keys(nil)
	case 5:
		*c = kv.Command{Op: kv.OpGet, Key: sharedBucket.Key(name)}
	default:
		*c = sharedBucket.Put(name, k.uniqueValue())
		k.edge.turn.bucket = bucketTurn{true, k.w.bucketsDeleted}
	}
}

// noteBucket counts a coverage mark for a put whose bucket was deleted while it was in flight.
func (k *caller) noteBucket() {
	turn, r := &k.edge.turn.bucket, &k.reply
	if k.command.Op == kv.OpDeleteRange && string(k.command.Key) == string(sharedBucket.Key("")) && r.Count > 0 {
		k.w.bucketsDeleted++
	}
	if turn.put && r.Status == kv.StatusConflict && turn.deleted != k.w.bucketsDeleted {
		k.w.run.Marks[check.MarkBucketDeleted]++
	}
}
