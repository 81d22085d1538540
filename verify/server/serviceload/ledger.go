package serviceload

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/service"
)

// Position identifies a state by everything that has led to it.
type Position struct{ Count, Chain uint64 }

// Receipt is the result of every operation: the state that it has made or seen, and the change that made it.
type Receipt struct {
	Position
	Number int // of the write, if the change had one
	Entry  service.Entry
	Filler string  `json:",omitempty"`
	Ratio  float64 `json:",omitempty"`
	Key    masked  `json:",omitempty"`
}

// Order is the argument of a command.
type Order struct {
	Number  int
	Alarm   time.Duration `json:",omitempty"` // sets a timer
	Picky   bool          `json:",omitempty"` // rejects the command in some states
	Note    string        `json:",omitempty"`
	Weight  float64       `json:",omitempty"`
	Quirk   quirk         `json:",omitempty"`
	Details *Details      `json:",omitempty"` // nil, or detailsOf the number
}

// Details are the kinds of value whose JSON a replica examines before it accepts an argument.
type Details struct {
	Position
	Peer   netip.Addr
	Local  int `json:"-"`
	Times  map[int][]time.Time
	Counts map[time.Time]int
	Number int         `json:"n,string"`
	Odd    bool        `json:",string"`
	Label  string      `json:",string"`
	Exact  json.Number `json:",string"`
}

func detailsOf(number int) *Details {
	at := time.Unix(int64(number), 0).UTC()
	return &Details{Position{Count: 1}, netip.IPv6Loopback(), 0, map[int][]time.Time{-number: {at}}, map[time.Time]int{at: number}, number, number%2 == 1,
		fmt.Sprintf("<\"%d\u00e9\\>", number), json.Number(fmt.Sprint(number, ".10"))}
}

// ambiguousDetails are texts that Go releases decode differently, and that must therefore stay out of the log.
var ambiguousDetails = []string{`{"Times":{"null":[]}}`, `{"times":{"1":["2030-01-01T00:00:00\u005a"]}}`, `{"n":"+1"}`,
	`{"label":"\"\\ud800\""}`, `{"Exact":"1x"}`}

// A quirk makes an operation misbehave.
type quirk string

const (
	hugeResult    quirk = "huge result"
	invalidResult quirk = "invalid result"
	cutResult     quirk = "cut result"     // has a secret, and a text that JSON changes
	rejects       quirk = "rejects"        // only a query
	hugeRejection quirk = "huge rejection" // only a query
	panics        quirk = "panics"         // only a query
)

// bytesMax is the documented limit of an argument and of a result.
const bytesMax = 1 << 20

var errPicky = errors.New("not in this state")

// pickyError is a typed error, which also names the state.
type pickyError struct{ At Position }

func (e *pickyError) Error() string {
	return fmt.Sprintf(rejectionFormat+" %v", e.At.Count, e.At.Chain, errPicky)
}

const pickyReason = "picky"

// changes has the receipt of every change. All builds declare a stream of that name.
var changes = service.Events[Receipt](new(service.Service[Ledger]), "changes")

// Ledger is the replicated state.
type Ledger struct {
	Receipt Receipt
	Alarms  map[int]time.Duration // by the number of the write
	Extras
	Awkward Awkward
	Canary  Extras // empty, unless the state is corrupt

	tap *tap `json:"-"`
}

// Extras are values of every kind that default snapshots and digests support. No result depends on them.
type Extras struct {
	Previous *Position
	Recent   []int
	Spread   [4]uint32
	Weight   float64
	Odd      bool
	Text     string
	Bytes    []byte
	Seen     map[string]int
	Address  netip.Addr // encodes itself
}

// A change is a reason for a ledger to advance.
type change string

const (
	appended change = "append"
	stamped  change = "stamp" // exists since version 2
	fired    change = "timer"
	upgraded change = "upgrade"
)

func (l *Ledger) advance(c change, number int, e service.Entry, filler string) {
	if l.tap.load.hasDefaultSnapshots() {
		if err := l.checkAwkward(); err != nil {
			l.tap.load.world.Fail(plan.TruthfulAnswers, fmt.Sprint(l.tap.process, ": ", err))
		}
		defer func() { l.Awkward = awkwardAt(&l.Receipt); l.Awkward.Fickle.tap = l.tap }()
	}
	before := l.Receipt.Position
	chain := digest.String(before.Chain, string(c))
	for _, word := range []uint64{uint64(number), e.Index, uint64(e.Time), uint64(e.Version), uint64(e.Date.Unix()),
		uint64(e.Date.Nanosecond()), e.Rand().Uint64()} {
		chain = digest.Word(chain, word)
	}
	l.Receipt = Receipt{Position: Position{before.Count + 1, digest.Finish(chain)}, Number: number,
		Entry: service.Entry{Index: e.Index, Time: e.Time, Version: e.Version, Date: e.Date}}
	event := l.Receipt
	event.Filler = filler
	changes.Emit(e, event)
	l.Previous, l.Recent = &before, append(l.Recent[max(len(l.Recent)-3, 0):], number)
	l.Spread[number%len(l.Spread)]++
	l.Odd, l.Address = number%2 == 1, netip.AddrFrom4([4]byte{10, 0, 0, byte(number)})
	l.tap.record(before, c, l)
}

func (l *Ledger) execute(c change, e service.Entry, o Order) (Receipt, error) {
	defer l.tap.enter()()
	l.tap.process.AwaitApply()
	if o.Details != nil && !reflect.DeepEqual(o.Details, detailsOf(o.Number)) {
		l.tap.load.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("the argument of write w%d has arrived as %+v", o.Number, o.Details))
	}
	if o.Picky && l.Receipt.Chain%2 == 0 {
		changes.Emit(e, Receipt{}) // which no watcher may get
		return Receipt{}, l.rejection("")
	}
	if o.Alarm > 0 {
		l.Alarms[o.Number] = e.Time + o.Alarm
	}
	if o.Note != "" {
		note := o.Note[:min(len(o.Note), 16<<10)]
		l.Text, l.Bytes, l.Weight = note[:1], []byte(note), o.Weight
	}
	l.advance(c, o.Number, e, o.Note)
	return l.result(o.Quirk)
}

func (l *Ledger) read(q quirk) (Receipt, error) {
	defer l.tap.enter()()
	return l.result(q)
}

func (l *Ledger) result(q quirk) (Receipt, error) {
	r := l.Receipt
	switch q {
	case hugeResult:
		r.Filler = strings.Repeat(".", bytesMax)
	case invalidResult:
		r.Ratio = math.NaN()
	case cutResult:
		r.Key = "secret"
		r.Filler = cutText
	case rejects:
		return r, l.rejection("")
	case hugeRejection:
		return r, l.rejection(strings.Repeat(".", bytesMax))
	case panics:
		panic("the query was asked to panic")
	}
	return r, nil
}

// rejectionFormat begins the message of a rejection, which thus also reads the state.
const rejectionFormat = "at %d %d:"

func (l *Ledger) rejection(filler string) error {
	return fmt.Errorf("%w: because%s", &pickyError{l.Receipt.Position}, filler)
}

// Due implements service.Timer. It is also the first call after a default snapshot has been restored.
func (l *Ledger) Due() (time.Duration, bool) {
	l.report()
	return l.nextAlarm()
}

func (l *Ledger) nextAlarm() (time.Duration, bool) {
	if len(l.Alarms) == 0 {
		return 0, false
	}
	return slices.Min(slices.Collect(maps.Values(l.Alarms))), true
}

// Fire implements service.Timer.
func (l *Ledger) Fire(e service.Entry) {
	defer l.tap.enter()()
	for _, number := range slices.Sorted(maps.Keys(l.Alarms)) {
		if l.Alarms[number] <= e.Time {
			delete(l.Alarms, number)
			l.advance(fired, number, e, "")
			if l.tap.load.lazy {
				return
			}
		}
	}
}

// Upgrade implements service.Upgrader.
func (l *Ledger) Upgrade(e service.Entry) {
	defer l.tap.enter()()
	l.advance(upgraded, 0, e, "")
}

// Close implements io.Closer.
func (l *Ledger) Close() error {
	l.tap.closed.Store(true)
	return nil
}
