package hunt

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
)

const (
	// shardSeedsMax is the maximum number of seeds in a shard. Each takes eight bytes of memory and eleven bytes in the
	// checkpoint.
	shardSeedsMax = 1 << 22
	// shardsMax is how many shards a hunt may have; an Indexed Job cannot have more.
	shardsMax = 100_000
)

// Shard is one part of a hunt, run by its own process. The zero Shard is the whole hunt.
//
// A shard takes every Of-th seed. Shards therefore differ in size by at most one seed, and if they all stop early,
// their seeds still form a nearly contiguous range. Blocks of consecutive seeds would leave large gaps.
type Shard struct {
	Number uint64 // from 1 to Of
	Of     uint64
}

// String returns the shard as ParseShard reads it.
func (s Shard) String() string { return fmt.Sprintf("%d/%d", s.Number, s.Of) }

// ParseShard parses a shard in the form I/N, such as 3/8.
func ParseShard(text string) (Shard, error) {
	number, of, _ := strings.Cut(text, "/")
	i, err1 := strconv.ParseUint(number, 10, 64)
	n, err2 := strconv.ParseUint(of, 10, 64)
	if err1 != nil || err2 != nil || i < 1 || i > n {
		return Shard{}, fmt.Errorf("shard %q: must be I/N, with I from 1 to N, such as 3/8", text)
	}
	return Shard{i, n}, nil
}

// Environment variables of the job schedulers. Kubernetes gives a pod its index but not the number of pods, so the
// manifest must set JOB_COMPLETIONS itself.
const (
	slurmID         = "SLURM_ARRAY_TASK_ID"
	kubernetesIndex = "JOB_COMPLETION_INDEX"
	kubernetesCount = "JOB_COMPLETIONS"
)

// ShardFromEnvironment returns the shard that a Slurm array or a Kubernetes Indexed Job assigns to this process. source
// lists the variables that it used. Without such variables it returns the zero Shard.
func ShardFromEnvironment(getenv func(string) string) (s Shard, source string, err error) {
	switch {
	case getenv(slurmID) != "":
		s, source, err = slurmShard(getenv)
	case getenv(kubernetesIndex) != "":
		s, source, err = kubernetesShard(getenv)
	}
	if err != nil {
		return Shard{}, "", fmt.Errorf("%w; or name the shard with --shard I/N, or run all seeds with --shard none", err)
	}
	return s, source, nil
}

// slurmShard returns the position of a task in its array, whose IDs may have any start and step.
func slurmShard(getenv func(string) string) (Shard, string, error) {
	var v [5]uint64
	var source []string
	for i, name := range [...]string{slurmID, "SLURM_ARRAY_TASK_MIN", "SLURM_ARRAY_TASK_MAX", "SLURM_ARRAY_TASK_STEP", "SLURM_ARRAY_TASK_COUNT"} {
		n, err := strconv.ParseUint(getenv(name), 10, 32)
		if err != nil {
			return Shard{}, "", fmt.Errorf("%s=%q is not a number, so the place of this task in its array is unknown", name, getenv(name))
		}
		v[i] = n
		source = append(source, name+"="+getenv(name))
	}
	id, first, last, step, count := v[0], v[1], v[2], v[3], v[4]
	// The variables do not reveal which IDs an array with gaps contains.
	if step == 0 || id < first || id > last || (id-first)%step != 0 || (last-first)%step != 0 || (last-first)/step+1 != count {
		return Shard{}, "", fmt.Errorf("the array has gaps (%s), so the place of this task in it is unknown: use one such as --array=1-8", strings.Join(source, " "))
	}
	return Shard{(id-first)/step + 1, count}, strings.Join(source, " "), nil
}

func kubernetesShard(getenv func(string) string) (Shard, string, error) {
	index, err1 := strconv.ParseUint(getenv(kubernetesIndex), 10, 32)
	count, err2 := strconv.ParseUint(getenv(kubernetesCount), 10, 32)
	if err1 != nil || err2 != nil || index >= count {
		return Shard{}, "", fmt.Errorf("%s=%q, but %s=%q: set the latter to the completions of the Job, in the env of its container",
			kubernetesIndex, getenv(kubernetesIndex), kubernetesCount, getenv(kubernetesCount))
	}
	return Shard{index + 1, count}, fmt.Sprintf("%s=%d %s=%d", kubernetesIndex, index, kubernetesCount, count), nil
}

// seeds returns how many of a hunt's seeds are in the shard.
func (s Shard) seeds(all uint64) uint64 {
	if s.Of == 0 {
		return all
	}
	return (all + s.Of - s.Number) / s.Of
}

// seed returns the shard's nth seed, counted from 0, in a hunt whose first seed is base.
func (s Shard) seed(base, n uint64) uint64 {
	if s.Of == 0 {
		return base + n
	}
	return base + s.Number - 1 + n*s.Of
}

// folder returns the shard's directory under the hunt's directory dir.
func (s Shard) folder(dir string) string {
	return filepath.Join(dir, fmt.Sprintf("shard-%d-of-%d", s.Number, s.Of))
}

// check returns an error if the hunt o cannot be split into this shard.
func (s Shard) check(o *Options) error {
	switch {
	case s.Of == 0:
		return nil
	case s.Number < 1 || s.Number > s.Of:
		return fmt.Errorf("shard %v: must be from 1 to %d", s, s.Of)
	case o.Seeds == 0 || o.For != 0:
		return fmt.Errorf("shard %v: a sharded hunt needs --seeds, the total over all shards, and no --for; --shard none disables sharding", s)
	case s.Of > shardsMax:
		return fmt.Errorf("shard %v: there may be %s at most", s, english.Plural(int(shardsMax), "shard", ""))
	case o.Seeds < s.Of:
		return fmt.Errorf("shard %v: there are only %s", s, english.Plural(int(o.Seeds), "seed", ""))
	case (o.Seeds-1)/s.Of+1 > shardSeedsMax:
		return fmt.Errorf("shard %v: a shard may have %s at most, so there must be at least %d of them",
			s, english.Plural(int(shardSeedsMax), "seed", ""), (o.Seeds-1)/shardSeedsMax+1)
	case o.Dir == "":
		return fmt.Errorf("shard %v: it needs a directory for its result", s)
	case o.Workload != nil || o.Disk != nil || o.Host != nil:
		return errors.New("a shard supports only the built-in store and the simulator's own disks and hosts: nothing else can be compared with its other shards")
	}
	return nil
}
