package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

// Options say what happens to a cluster, and for how long.
type Options struct {
	Program string // kvd
	// Other is an older build of kvd. It founds the cluster, which is upgraded to Program under faults; "": there is none.
	Other    string
	Dir      string   // for the data of the replicas
	Flags    []string // of kvd, as for NewCluster
	Replicas int      // how many there are; zero: 3
	Rate     int      // as in Workload
	Seed     uint64   // decides what happens, and in which order
	// Faults are the names of those that happen; nil: all that can be had here.
	Faults []string
	// The run ends after so much time, or so many faults, whichever comes first; zero: that does not end it.
	For  time.Duration
	Most int
	// Told, if not nil, hears what happens.
	Told func(at time.Duration, what string)
}

// Report is what a run was.
type Report struct {
	Operations int               `json:"operations"` // of the clients
	Increments int               `json:"increments"` // that were answered
	Patterns   map[uint64]int    `json:"patterns"`   // of cut links, and how often each was there
	Faults     map[string]*Tally `json:"faults"`
	Missing    []string          `json:"missing,omitempty"` // faults that cannot be had here, and why
}

// Tally is how often there was a fault, and how long the clients had to wait.
type Tally struct {
	Times int `json:"times"`
	// Waits are the times until the next write was answered, in order: from the moment on in which most replicas were well and could hear each
	// other, with the fault or after it. They are measured when the cluster was well before.
	Waits []time.Duration `json:"waits_nanos"`
}

// List writes which faults there are.
func List(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	for _, f := range slices.Concat(faults, systemFaults) {
		fmt.Fprintf(w, "%s\t%s\n", f.name, f.means)
	}
	return w.Flush()
}

// run is one that is under way.
type run struct {
	Options
	ctx      context.Context
	n        int
	draw     *rand.Rand
	cluster  *Cluster
	operator *client.Client
	start    time.Time
	*era
	eras     int
	veterans veterans
	patterns []int          // of links, that are still to come
	mounted  bool           // whether it was tried to give replicas disks of their own
	noDisks  string         // why they have none
	tidy     []func() error // when the run is over
	report   Report
}

// clients is how many there are.
const clients = 8

// stuck is how long a cluster in which most replicas are well may leave a write without an answer.
const stuck = time.Minute

// Run starts a cluster, has faults happen to it while clients work, and judges what the clients were told. An error says what is wrong with the
// cluster, or that a run is not possible here. If ctx ends, so does the run, and what has happened is judged.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	if o.Replicas == 0 {
		o.Replicas = 3
	}
	r := &run{Options: o, n: o.Replicas, draw: rand.New(rand.NewPCG(o.Seed, 0)),
		report: Report{Patterns: map[uint64]int{}, Faults: map[string]*Tally{}}}
	defer func() {
		for _, tidy := range r.tidy {
			err = errors.Join(err, tidy())
		}
	}()
	choice, err := r.possible()
	if err != nil {
		return nil, err
	}
	if r.cluster, err = NewCluster(o.Program, o.Dir, r.n, append(o.Flags, "--lease-drift-ppm=1000")...); err != nil {
		return nil, err
	}
	err = r.sail(ctx, choice)
	return &r.report, errors.Join(err, r.cluster.Close())
}

// possible returns the faults that are asked for and can be had here.
func (r *run) possible() (choice []fault, err error) {
	known := slices.Concat(faults, systemFaults)
	for _, name := range r.Faults {
		if !slices.ContainsFunc(known, func(f fault) bool { return f.name == name }) {
			return nil, fmt.Errorf("there is no fault %q", name)
		}
	}
	for _, f := range known {
		if len(r.Faults) > 0 && !slices.Contains(r.Faults, f.name) {
			continue
		}
		if f.impossible != nil {
			if why := f.impossible(r); why != "" {
				r.report.Missing = append(r.report.Missing, f.name+": "+why)
				continue
			}
		}
		choice = append(choice, f)
	}
	if len(choice) == 0 {
		return nil, fmt.Errorf("none of these faults can be had here: %v", r.report.Missing)
	}
	return choice, nil
}

// sail has the clients work while one fault comes after the other, and judges what they were told.
func (r *run) sail(ctx context.Context, choice []fault) error {
	// The clients, and what mends the cluster, go on when ctx ends: a write without an answer would leave open what has happened.
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	r.ctx = own
	var err error
	if r.operator, err = client.New(client.Config{Addresses: r.cluster.Addresses()}); err != nil {
		return err
	}
	for _, p := range r.cluster.replicas {
		p.program = r.Other
	}
	if err := each(r.all(), r.cluster.Start); err != nil {
		return err
	}
	r.start, r.veterans.addresses = time.Now(), r.cluster.Addresses()
	r.beginEra()
	serving, retire := context.WithCancel(own)
	retired := make(chan error, 1)
	go func() { retired <- r.veterans.run(serving) }()
	err = r.ready()
	var order []int
	next := func() *fault { // each kind once, in another order each time
		if len(order) == 0 {
			order = r.draw.Perm(len(choice))
		}
		f := &choice[order[0]]
		order = order[1:]
		return f
	}
	for begin, k := time.Now(), 0; err == nil && ctx.Err() == nil && (r.For == 0 || time.Since(begin) < r.For) && (r.Most == 0 || k < r.Most); k++ {
		f := next()
		if f.alone || r.draw.IntN(2) == 0 {
			err = r.calm(f)
		} else if g := next(); !g.alone {
			err = r.together(f, g)
		} else if err = r.together(f); err == nil {
			err = r.calm(g)
		}
	}
	if err == nil {
		err = r.ready()
	}
	if err == nil && r.mixed() {
		err = r.upgradeAllBut(nil)
	}
	retire()
	if err = r.endEra(errors.Join(err, <-retired)); err != nil {
		return err
	}
	values, err := r.veterans.stored(own, r.operator)
	if err != nil {
		return err
	}
	return r.veterans.check(values)
}

// all returns the places of all replicas.
func (r *run) all() (all []int) {
	for i := range r.n {
		all = append(all, i)
	}
	return all
}

func each(who []int, do func(int) error) (all error) {
	for _, i := range who {
		all = errors.Join(all, do(i))
	}
	return all
}

// ready waits until all replicas have caught up.
func (r *run) ready() error {
	ctx, cancel := context.WithTimeout(r.ctx, stuck)
	defer cancel()
	return r.cluster.AllReady(ctx)
}

// calm has a fault happen to a cluster that is well, to its leader if it needs a victim, and measures how long the clients have to wait.
func (r *run) calm(f *fault) error {
	if err := r.ready(); err != nil {
		return err
	}
	victim := r.leader()
	tally := r.tally(f)
	b, err := r.begin(f, victim)
	if err != nil {
		return err
	}
	if b.majority {
		err = r.measure(tally, b.at)
	}
	at, failed := r.end(&b) // in any case: nobody can even stop a process whose disk stands still
	err = errors.Join(err, failed)
	if err == nil && !b.majority {
		err = r.measure(tally, at)
	}
	return err
}

// apartMax is how long after one fault another begins that comes while it lasts.
const apartMax = 500 * time.Millisecond

// leader returns which replica leads, or any if it does not know one.
func (r *run) leader() int {
	ctx, cancel := context.WithTimeout(r.ctx, time.Second)
	defer cancel()
	other := r.draw.IntN(r.n)
	if i := r.cluster.Leader(ctx, r.operator); i >= 0 {
		return i
	}
	return other
}

// together has faults happen at any moment, the next before the last has ended, and waits until the clients can write again. Their victim is the
// one that led before, every other time, or any replica.
func (r *run) together(fs ...*fault) error {
	victim := r.leader()
	if r.draw.IntN(2) == 0 {
		victim = r.draw.IntN(r.n)
	}
	var all []begun
	var err error
	for i, f := range fs {
		if i > 0 {
			time.Sleep(time.Duration(r.draw.Int64N(int64(apartMax))))
		}
		r.tally(f)
		b, failed := r.begin(f, victim)
		if failed != nil {
			err = failed
			break
		}
		all = append(all, b)
	}
	slices.SortStableFunc(all, func(a, b begun) int { return cmp.Compare(a.until, b.until) })
	var at time.Duration
	for i := range all {
		ended, failed := r.end(&all[i])
		at, err = ended, errors.Join(err, failed)
	}
	if err != nil {
		return err
	}
	return r.measure(&Tally{}, at)
}

func (r *run) tally(f *fault) *Tally {
	t := r.report.Faults[f.name]
	if t == nil {
		t = &Tally{}
		r.report.Faults[f.name] = t
	}
	t.Times++
	return t
}

// begin begins a fault.
func (r *run) begin(f *fault, victim int) (begun, error) {
	at := r.work.Now()
	b, err := f.begin(r, victim)
	if err != nil {
		return b, fmt.Errorf("%s: %w", f.name, err)
	}
	r.tell(at, fmt.Sprintf("%s: %s", f.name, b.what))
	if b.at == 0 {
		b.at = at
	}
	b.name, b.until = f.name, b.at+f.lasts(r.draw)
	return b, nil
}

// end waits until a fault has lasted long enough, ends it, and returns since when it is over.
func (r *run) end(b *begun) (time.Duration, error) {
	if b.end == nil {
		return b.at, nil
	}
	time.Sleep(b.until - r.work.Now())
	if err := b.end(); err != nil {
		return 0, fmt.Errorf("the end of %s: %w", b.name, err)
	}
	at := r.work.Now()
	r.tell(at, b.name+" has ended")
	return at, nil
}

// measure waits for the next write after a moment, and notes how long that took.
func (r *run) measure(t *Tally, at time.Duration) error {
	ctx, cancel := context.WithTimeout(r.ctx, stuck)
	defer cancel()
	d, err := r.work.NextWrite(ctx, at)
	if err == nil {
		i, _ := slices.BinarySearch(t.Waits, d)
		t.Waits = slices.Insert(t.Waits, i, d)
	}
	return err
}

func (r *run) tell(at time.Duration, what string) {
	if r.Told != nil {
		r.Told(at, what)
	}
}

// electionTimeout is the upper bound of that of kvd: 2 × 30 ticks of 10 ms.
const electionTimeout = 600 * time.Millisecond

// String returns a table of the faults.
func (r *Report) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d operations, %d of them increments\n", r.Operations, r.Increments)
	if n := len(r.Patterns); n > 0 {
		fmt.Fprintf(&text, "%d different patterns of directed links\n", n)
	}
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(&text, "until the next write, in election timeouts of %v:\n", electionTimeout)
	fmt.Fprintln(w, "fault\ttimes\tmedian\t99 %\tlongest")
	for _, name := range slices.Sorted(maps.Keys(r.Faults)) {
		t := r.Faults[name]
		waits := "\t-\t-\t-"
		if n := len(t.Waits); n > 0 {
			of := func(i int) float64 { return float64(t.Waits[i]) / float64(electionTimeout) }
			waits = fmt.Sprintf("\t%.2f\t%.2f\t%.2f", of(n/2), of(n*99/100), of(n-1))
		}
		fmt.Fprintf(w, "%s\t%d%s\n", name, t.Times, waits)
	}
	_ = w.Flush() // to memory
	for _, why := range r.Missing {
		fmt.Fprintln(&text, "not here:", why)
	}
	return text.String()
}
