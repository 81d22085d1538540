package campaign

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

const (
	checkpointName    = "shard.json"
	checkpointVersion = 2
	// checkpointBytesMax bounds a checkpoint: the trace hashes of all its seeds take two thirds of that.
	checkpointBytesMax = 16 * shardSeedsMax

	// checkpointEvery is how much work a shard may lose that ends without notice.
	checkpointEvery = 30 * time.Second
)

// Checkpoint is the content of shard.json: what a shard has come to so far. Merge makes one
// summary of those of all shards, and a shard that is started again goes on from its own.
type Checkpoint struct {
	Version int    `json:"version"`
	Shard   uint64 `json:"shard"` // from 1 to Shards
	Shards  uint64 `json:"shards"`

	// What the whole campaign is: all its shards have this in common.
	Base     uint64        `json:"base"`
	Wanted   uint64        `json:"wanted"` // seeds of all shards
	Focus    string        `json:"focus,omitempty"`
	Scenario *sim.Scenario `json:"scenario,omitempty"`
	Code
	// Program is the digest of the program's file. Two programs certainly make the same runs if it is the
	// same, or if both were built from one commit without changes.
	Program string `json:"program"`

	Seeds       uint64            `json:"seeds"` // finished: the first ones of the shard
	FailuresMax int               `json:"failures_max"`
	Runs        []SeedLine        `json:"runs"` // that failed
	Verdicts    map[string]uint64 `json:"verdicts"`
	Totals
	SimulatedNanos uint64            `json:"simulated_nanos"`
	RealSeconds    float64           `json:"real_seconds"`
	CPUSeconds     float64           `json:"cpu_seconds"`
	Marks          map[string]uint64 `json:"marks"`
	MarkSeeds      map[string]uint64 `json:"mark_seeds"`
	Faults         map[string]uint64 `json:"faults"`
	FaultSeeds     map[string]uint64 `json:"fault_seeds"`
	// MarkPairs has a byte for each pair of marks: in how many runs both were reached, up to two.
	MarkPairs []byte         `json:"mark_pairs"`
	Recovery  RecoveryCounts `json:"recovery_ticks"`
	// TraceHashes has eight bytes for each seed, the lowest first. The hash of a campaign is of
	// all of them in the order of the seeds, so the hashes of its shards would not do.
	TraceHashes []byte `json:"trace_hashes"`
	// Digest is that of the file up to here. One wrong letter could make failures vanish.
	Digest string `json:"digest,omitempty"`
}

// digestField begins the last field of the file.
const digestField = `,"digest":"`

// sealed returns the file of a checkpoint, given its JSON up to the last field before the digest.
func sealed(fields []byte) []byte {
	return fmt.Appendf(slices.Clip(fields), "%s%s\"}\n", digestField, hashText(digest.Finish(digest.Bytes(0, fields))))
}

// RecoveryCounts says how many healed clusters took how many ticks to recover.
type RecoveryCounts struct {
	Counts       map[uint64]uint32 `json:"counts"` // by ticks; rounded up a little if there are many
	Max          uint64            `json:"max"`
	Nearest      uint64            `json:"nearest"`
	NearestBound uint64            `json:"nearest_bound"`
	NearestSeed  uint64            `json:"nearest_seed"`
}

// keeper keeps the checkpoint of a shard that runs.
type keeper struct {
	dir   string
	now   Checkpoint // its counts are those of the last save
	saved time.Time
}

// keep returns the keeper of the shard that o describes, and adds to s what earlier starts have
// done. It refuses to go on with the work of another program, or of another campaign.
func (o *Options) keep(s *Summary) (*keeper, error) {
	k := &keeper{dir: o.Shard.folder(o.Dir), now: Checkpoint{
		Version: checkpointVersion, Shard: o.Shard.Number, Shards: o.Shard.Of,
		Base: o.Base, Wanted: o.Seeds, Focus: o.Focus, Scenario: o.Scenario, Code: builtCode(), FailuresMax: o.FailuresMax,
	}}
	var err error
	if k.now.Program, err = programDigest(); err != nil {
		return nil, err
	}
	earlier, err := readCheckpoint(filepath.Join(k.dir, checkpointName))
	switch {
	case err == nil:
		if err := k.now.mustContinue(earlier, k.dir); err != nil {
			return nil, err
		}
		if err := earlier.addTo(s); err != nil {
			return nil, fmt.Errorf("%s: %w", k.dir, err)
		}
		for n := range earlier.Seeds {
			s.hash = foldRun(s.hash, o.Shard.seed(o.Base, n), earlier.traceHash(n))
		}
		k.now.TraceHashes = earlier.TraceHashes
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w; to begin this shard anew, remove %s", err, k.dir)
	default:
		// The others would not fit later, when all have run.
		if others, err := checkpointsIn(o.Dir); err == nil && len(others) > 0 {
			if other, err := readCheckpoint(others[0]); err == nil {
				if err := k.now.mustContinue(other, filepath.Dir(others[0])); err != nil {
					return nil, err
				}
			}
		}
	}
	return k, k.save(s)
}

// programDigest returns the digest of the file of this program.
func programDigest() (string, error) {
	name, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("finding out which program this is: %w", err)
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return "", fmt.Errorf("finding out which program this is: %w", err)
	}
	return hashText(digest.Finish(digest.Bytes(0, text))), nil
}

// mustContinue returns an error unless c is of the same campaign as what is in a folder.
func (c *Checkpoint) mustContinue(there *Checkpoint, dir string) error {
	if then, now := there.differs(c); then != "" {
		return fmt.Errorf("%s has results of %s, and this is %s; go on as it was begun, or name another folder with --out", dir, then, now)
	}
	return nil
}

// differs says in what the campaigns of two shards differ, for each of them, or returns "".
func (c *Checkpoint) differs(d *Checkpoint) (ofC, ofD string) {
	for _, f := range [...]struct {
		format string
		c, d   any
	}{
		{"one of %d shards", c.Shards, d.Shards}, {"a hunt with --base %d", c.Base, d.Base},
		{"a hunt with --seeds %d", c.Wanted, d.Wanted}, {"a hunt with --focus %q", c.Focus, d.Focus},
	} {
		if f.c != f.d {
			return fmt.Sprintf(f.format, f.c), fmt.Sprintf(f.format, f.d)
		}
	}
	if same, err := sameJSON(c.Scenario, d.Scenario); err != nil || !same {
		return "a hunt with one scenario", "a hunt with another"
	}
	if c.exact(d.Code) || c.Program == d.Program {
		return "", ""
	}
	return c.program(), d.program()
}

// program names the program that made the checkpoint.
func (c *Checkpoint) program() string {
	text := "the program with digest " + c.Program + ", commit " + c.Commit + overlayText(c.Code)
	if c.Commit == unknownCommit {
		text += " (go run records none, and makes another file than go build)"
	}
	return text
}

// add notes an outcome that was added to s, and saves the checkpoint from time to time. If that
// fails, it is tried again later.
func (k *keeper) add(o *Outcome, s *Summary) {
	k.now.TraceHashes = binary.LittleEndian.AppendUint64(k.now.TraceHashes, o.TraceHash)
	if time.Since(k.saved) >= checkpointEvery {
		_ = k.save(s)
	}
}

// save writes the checkpoint. Until it is whole, and on the disk, the one before is there.
func (k *keeper) save(s *Summary) error {
	k.saved = time.Now()
	k.now.take(s)
	text, err := json.Marshal(&k.now)
	if text = sealed(bytes.TrimSuffix(text, []byte("}"))); err == nil && len(text) > checkpointBytesMax {
		err = fmt.Errorf("%d failing seeds are too many for one file", len(k.now.Runs))
	}
	if err == nil {
		err = replaceFile(k.dir, checkpointName, text)
	}
	if err != nil {
		return fmt.Errorf("the result of the shard cannot be saved: %w", err)
	}
	return nil
}

// replaceFile writes a file that is always whole, whenever the process or the machine ends, and
// also if another process writes it at the same time.
func replaceFile(dir, name string, text []byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, name+".part-")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, name))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if runtime.GOOS == "windows" { // it has no sync of folders
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// take takes the counts of s.
func (c *Checkpoint) take(s *Summary) {
	s.measure()
	c.Seeds, c.Verdicts, c.Totals = s.Seeds, s.Verdicts, s.Totals
	c.SimulatedNanos, c.RealSeconds, c.CPUSeconds = s.SimulatedNanos, s.Real.Seconds(), s.CPU.Seconds()
	c.Runs = []SeedLine{}
	for _, o := range s.Failed {
		c.Runs = append(c.Runs, o.Line())
	}
	c.Marks, c.MarkSeeds = byName(check.MarkNames[:], s.MarkHits[:]), byName(check.MarkNames[:], s.MarkSeeds[:])
	c.Faults, c.FaultSeeds = byName(sim.FaultNames[:], s.FaultHits[:]), byName(sim.FaultNames[:], s.FaultSeeds[:])
	c.MarkPairs = s.pairs[:]
	c.Recovery = RecoveryCounts{
		Counts: map[uint64]uint32{}, Max: s.recovery.max,
		Nearest: s.nearest.ticks, NearestBound: s.nearest.bound, NearestSeed: s.nearest.seed,
	}
	for b, n := range s.recovery.counts {
		if n > 0 {
			c.Recovery.Counts[bucketTop(b)] = n
		}
	}
}

// addTo adds all counts to s. The trace hashes are left to the caller, because their order matters.
func (c *Checkpoint) addTo(s *Summary) error {
	s.Seeds += c.Seeds
	for v, n := range c.Verdicts {
		s.Verdicts[v] += n
	}
	s.Failures += len(c.Runs)
	for i := range c.Runs {
		o, err := c.Runs[i].outcome()
		if err != nil {
			return err
		}
		o.Focus = c.Focus
		if o.Folder != "" && c.Overlay != Overlay() { // it fails only with what was built in there
			o.Command = replayCommand(c.Overlay, o.Folder)
		}
		s.Failed = append(s.Failed, o)
	}
	s.Totals.add(&c.Totals)
	s.SimulatedNanos += c.SimulatedNanos
	s.earlier.real += time.Duration(c.RealSeconds * float64(time.Second))
	s.earlier.cpu += time.Duration(c.CPUSeconds * float64(time.Second))
	for _, counts := range [...]struct {
		from  map[string]uint64
		names []string
		to    []uint64
	}{
		{c.Marks, check.MarkNames[:], s.MarkHits[:]}, {c.MarkSeeds, check.MarkNames[:], s.MarkSeeds[:]},
		{c.Faults, sim.FaultNames[:], s.FaultHits[:]}, {c.FaultSeeds, sim.FaultNames[:], s.FaultSeeds[:]},
	} {
		for name, n := range counts.from {
			i := slices.Index(counts.names, name)
			if i < 0 {
				return fmt.Errorf("this program does not know %q: use the one that made the file, %s", name, c.program())
			}
			counts.to[i] += n
		}
	}
	s.pairs.merge((*pairs)(c.MarkPairs))
	for ticks, n := range c.Recovery.Counts {
		s.recovery.counts[bucketOf(ticks)] += n
		s.recovery.total += uint64(n)
	}
	s.recovery.max = max(s.recovery.max, c.Recovery.Max)
	s.noteNearest(c.Recovery.NearestSeed, c.Recovery.Nearest, c.Recovery.NearestBound)
	return nil
}

func (c *Checkpoint) traceHash(n uint64) uint64 {
	return binary.LittleEndian.Uint64(c.TraceHashes[8*n:])
}

// finished reports whether the shard has run all its seeds.
func (c *Checkpoint) finished() bool {
	return c.Seeds == Shard{c.Shard, c.Shards}.seeds(c.Wanted)
}

// byName returns the counts by name.
func byName(names []string, counts []uint64) map[string]uint64 {
	m := make(map[string]uint64, len(names))
	for i, name := range names {
		m[name] = counts[i]
	}
	return m
}

// checkpointsIn returns the checkpoints in a folder of a campaign, or the one in the folder of a shard.
func checkpointsIn(dir string) ([]string, error) {
	if name := filepath.Join(dir, checkpointName); exists(name) {
		return []string{name}, nil
	}
	entries, err := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		if name := filepath.Join(dir, e.Name(), checkpointName); strings.HasPrefix(e.Name(), "shard-") && exists(name) {
			names = append(names, name)
		}
	}
	return names, err
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// readCheckpoint reads a checkpoint. Whatever is in the file, what it returns can be used.
func readCheckpoint(name string) (*Checkpoint, error) {
	if info, err := os.Stat(name); err != nil {
		return nil, err
	} else if info.Size() > checkpointBytesMax {
		return nil, fmt.Errorf("%s: %d bytes are more than a shard can have", name, info.Size())
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	c := &Checkpoint{}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if c.Version != checkpointVersion {
		return nil, fmt.Errorf("%s: version %d, but this program reads version %d; use %s", name, c.Version, checkpointVersion, c.program())
	}
	if at := bytes.LastIndex(text, []byte(digestField)); at < 0 || !bytes.Equal(sealed(text[:at]), text) {
		return nil, fmt.Errorf("%s: it is damaged, or was edited: its digest does not fit", name)
	}
	cut := Options{Base: c.Base, Seeds: c.Wanted, Shard: Shard{c.Shard, c.Shards}, Dir: filepath.Dir(name)}
	switch err := cut.Check(); {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case c.Shards == 0 || c.Seeds > cut.Shard.seeds(c.Wanted) || uint64(len(c.TraceHashes)) != 8*c.Seeds || uint64(len(c.Runs)) > c.Seeds ||
		len(c.MarkPairs) != len(pairs{}):
		return nil, fmt.Errorf("%s: it is damaged: its counts do not fit each other", name)
	}
	for i := range c.Runs { // the folder may have been brought here from elsewhere
		if here := filepath.Join(filepath.Dir(name), filepath.Base(c.Runs[i].Folder)); c.Runs[i].Folder != "" && exists(here) {
			c.Runs[i].Folder = here
		}
	}
	return c, nil
}
