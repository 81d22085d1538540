package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// themeSeedsMin takes the place of seedsMin in a theme that is not Thorough.
const themeSeedsMin = 4

// checkConcurrent reports what in the Spec does not suit an Adapter with Concurrent or OnDisk.
func (s *Spec[M]) checkConcurrent(t testing.TB, a Adapter[M]) error {
	_, fuzzing := t.(*testing.F)
	c := &s.Config
	switch {
	case !a.Concurrent && !a.OnDisk:
	case fuzzing:
		return errors.New("simtest: a concurrent or on-disk state machine cannot be fuzzed")
	case s.Caller != nil || s.Repeated != nil || c.Focus != "" || c.Scenario != nil || c.Disk != nil || c.Host != nil:
		return errors.New("simtest: a concurrent or on-disk state machine is tested without a cluster, so the Spec " +
			"must not set Caller or Repeated, and its Config may only choose seeds")
	case a.OnDisk && s.State == nil && s.Query == nil:
		return errors.New("simtest: to read the state of an on-disk state machine, the Spec needs Query or State")
	}
	return nil
}

// makeConcurrent completes the subject of an Adapter with Concurrent or OnDisk.
func (s *Spec[M]) makeConcurrent(subject *calls.Subject, onDisk bool) {
	subject.Concurrent = true
	subject.OnDisk = onDisk
	subject.WorkingDir = onDisk && s.New != nil
	subject.Files = onDisk || s.Open != nil
	subject.ByQueries = subject.Files && s.State == nil && s.Query != nil
	subject.OwnClose = s.Close != nil
	subject.OwnRead = s.Read != nil
}

// runThemes tests a concurrent state machine with random scripts. Its subtests are not parallel, so that only one
// state machine is open at a time.
func (m *machineTest) runThemes(t *testing.T) {
	t.Helper()
	testseeds.SkipDuringReplay(t) // this test leaves only scripts
	m.runFakeClock(t)
	m.replayKept(t)
	m.runHostName(t)

	// Short reads let the later themes interrupt a restore at any byte, unless the user has skipped them.
	shortReads := false
	for i, theme := range m.subject.Themes() {
		if t.Failed() {
			break
		}
		t.Run(theme.Name, func(t *testing.T) {
			shortReads = shortReads || theme.ShortReads
			theme.ShortReads = shortReads
			m.runTheme(t, i, theme)
		})
	}
	if !t.Failed() && !testing.Short() {
		t.Run("clock", func(t *testing.T) {
			m.tryScripts(t, "the test of clocks", func(dog *watchdog.Dog) *calls.Run {
				return calls.TryLater(m.subject, dog, rand.New(rand.NewPCG(1, 1)))
			})
		})
	}
	m.finish(t)
}

// runTheme runs the theme with that number.
func (m *machineTest) runTheme(t *testing.T, number int, theme calls.Theme) {
	defer func() {
		if t.Failed() && theme.Caveat != "" {
			fmt.Fprintln(t.Output(), theme.Caveat)
		}
	}()

	m.runThemeSeeds(t, number, theme)
	if theme.Thorough && !testing.Short() {
		m.tryOtherShortLogs(t, themeShortLogs, m.times.theme, func(dog *watchdog.Dog, random *rand.Rand) *calls.Run {
			return theme.Try(m.subject, dog, random, inputSource(random), m.shortLogLength(random))
		})
	}
}

func (m *machineTest) runThemeSeeds(t *testing.T, number int, theme calls.Theme) {
	limit, always := m.times.theme, uint64(themeSeedsMin)
	if theme.Thorough {
		limit, always = m.times.seeds, seedsMin
	}

	seeds := m.seeds.n
	if theme.Fixed {
		seeds = min(seeds, themeSeedsMin)
	}

	end := time.Now().Add(limit)
	for n := uint64(0); n < seeds && !t.Failed(); n++ {
		if m.timeLimited() && n >= always && !time.Now().Before(end) {
			m.logSeedsLeft(t, n)
			return
		}
		seed := m.seeds.first + n
		m.totals.seeds++
		m.tryScripts(t, fmt.Sprintf("seed %d", seed), func(dog *watchdog.Dog) *calls.Run {
			random := rand.New(rand.NewPCG(seed, uint64(number)))
			for _, commands := range m.logLengths(random, seed, theme.Thorough) {
				if failed := theme.Try(m.subject, dog, random, inputSource(random), commands); failed != nil {
					return failed
				}
			}
			return nil
		})
	}
}

// logLengths returns the number of commands in each script of a seed. Most special cases lie in small states, and a
// short log shrinks fastest, so only some seeds end with a long one.
func (m *machineTest) logLengths(random *rand.Rand, seed uint64, thorough bool) (lengths []int) {
	short := 1
	if thorough {
		short = m.shortLogsInSeed(themeShortLogs)
	}
	for range short {
		lengths = append(lengths, m.shortLogLength(random))
	}
	if seed%16 == 0 || (thorough && seed%4 == 0) {
		lengths = append(lengths, cmp.Or(m.operations, operationsDefault))
	}
	return lengths
}

// shortLogLength draws the number of commands in a short log of a theme.
func (m *machineTest) shortLogLength(random *rand.Rand) int {
	return min(cmp.Or(m.operations, operationsDefault), 8+random.IntN(33))
}

// inputSource returns the random numbers for the generators of one script.
func inputSource(random *rand.Rand) *rand.Rand {
	source := &paletteSource{}
	source.Seed(random.Uint64(), 0)
	if random.IntN(4) == 0 {
		for range 8 << random.IntN(2) {
			source.palette = append(source.palette, random.Uint64())
		}
	}
	return rand.New(source)
}

// tryScripts fails the test with a report if try returns a run. what names the attempt.
func (m *machineTest) tryScripts(t *testing.T, what string, try func(*watchdog.Dog) *calls.Run) {
	dir, text := artifacts(t), ""
	m.watch(t, what, func(dog *watchdog.Dog) {
		if failed := try(dog); failed != nil {
			text = m.report(failed, dir)
		}
	})
	if text != "" {
		fail(t, text)
	}
}
