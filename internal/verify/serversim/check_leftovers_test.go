package serversim

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestInventoryHasWhatIsSet(t *testing.T) {
	type part struct {
		busy  bool
		count atomic.Int32
		owner *part
	}
	type whole struct {
		mu      sync.Mutex
		at      time.Duration
		waiting []int
		spare   []int
		parts   map[int]*part
	}

	p := &part{}
	p.owner = p
	p.count.Add(1)
	w := &whole{at: time.Second, waiting: []int{0}, spare: make([]int, 0, 8), parts: map[int]*part{1: p, 2: {busy: false}}}
	w.mu.Lock()
	defer w.mu.Unlock()

	got := slices.Sorted(maps.Keys(inventoryOf(reflect.ValueOf(w), reflect.TypeFor[whole]().PkgPath())))
	want := []string{"serversim.part.count", "serversim.part.owner", "serversim.whole.parts", "serversim.whole.waiting"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
