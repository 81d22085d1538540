package hosttest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/coretest"
	"github.com/seaworthy-raft/seaworthy/hosttest"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// sole is the host of a cluster's only voter. It makes only the required calls by itself.
type sole struct {
	*hosttest.Process
	cluster   *hosttest.Cluster
	violation string

	raft      *core.Raft
	disk      *coretest.Disk
	committed core.Index
}

func newSole(t *testing.T) *sole {
	s := &sole{disk: coretest.NewDisk(core.Configuration{Voters: []core.ReplicaID{1}})}
	s.cluster = hosttest.New(func(rule, format string, args ...any) { s.violation = rule + ": " + fmt.Sprintf(format, args...) })
	s.Process = s.cluster.Process()

	boot, state := s.disk.Start()
	config := core.Config{ID: 1, Cluster: 1, Boot: boot, ElectionTicks: 10, HeartbeatTicks: 2, Limits: core.DefaultLimits()}
	s.Start(&config, &state)
	var err error
	s.raft, err = core.New(config, state)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// step gives the core an input, and the reports of all writes that follow from it.
func (s *sole) step(in core.Input) {
	var out core.Ready
	s.Input(&in)
	_ = s.raft.Step(&in, &out) // the checker reports a halt
	if n := len(out.Committed); n > 0 {
		s.committed = out.Committed[n-1].Index
	}
	for _, report := range s.disk.Write(&out) {
		s.step(report)
	}
}

func (s *sole) elect() {
	s.step(core.Input{Kind: core.InputTick, Ticks: 20})
	s.step(core.Input{Kind: core.InputApplied, Applied: s.committed})
}

func (s *sole) propose(tag uint64, command string) {
	s.step(core.Input{Kind: core.InputPropose, Proposals: []core.Proposal{{Tag: tag, Data: []byte(command)}}})
}

func (s *sole) read(tag uint64) { s.step(core.Input{Kind: core.InputRead, Tag: tag}) }

// A soleCase is a sequence of calls, and the start of the violation that it has, if any.
type soleCase struct {
	name, want string
	run        func(s *sole)
}

func runSoleCases(t *testing.T, cases []soleCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newSole(t)
			c.run(s)
			if !strings.HasPrefix(s.violation, c.want) || (c.want == "" && s.violation != "") {
				t.Errorf("the violation is %q, want %q", s.violation, c.want)
			}
		})
	}
}

// Example has a message that is sent before the first sync.
func TestActsBeforeTheFirstOptionalCall(t *testing.T) {
	runSoleCases(t, []soleCase{
		{"a write is reported", "True Durability: replica 1, boot 1, step 2:", func(s *sole) {
			s.elect()
			s.Synced(func() (core.State, error) { return core.State{}, nil })
		}},
		{"a command is reported", "Applied In Order", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.step(core.Input{Kind: core.InputApplied, Applied: s.committed})
			s.Applied(s.committed, nil)
		}},
		{"a read is served", "Reads Current", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.read(2)
			s.Read(2)
			s.Applied(s.committed, nil)
		}},
		{"the host never makes those calls", "", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.read(2)
			s.Read(2)
			s.step(core.Input{Kind: core.InputApplied, Applied: s.committed})
		}},
	})
}

func TestReplicaWithoutAnOptionalCallIsListed(t *testing.T) {
	const want = "True Durability: replica 1 never called Synced"
	s := newSole(t)
	listed := func() bool {
		return slices.ContainsFunc(s.cluster.Unseen(), func(line string) bool { return strings.HasPrefix(line, want) })
	}
	s.elect()
	if listed() {
		t.Error("a replica is listed although no replica makes the call")
	}

	boot, state := coretest.NewDisk(core.Configuration{Voters: []core.ReplicaID{1, 2}}).Start()
	other := s.cluster.Process()
	other.Start(&core.Config{ID: 2, Cluster: 1, Boot: boot, ElectionTicks: 10, HeartbeatTicks: 2, Limits: core.DefaultLimits()}, &state)
	other.Synced(func() (core.State, error) { return state, nil })
	if !listed() || s.violation != "" {
		t.Errorf("Unseen is %q, and the violation %q", s.cluster.Unseen(), s.violation)
	}
}

func TestTagsAfterARefusal(t *testing.T) {
	change := core.Input{Kind: core.InputChange, Tag: 1}
	runSoleCases(t, []soleCase{
		{"a change is made", "True Outcomes", func(s *sole) {
			s.Arrived(1)
			s.Refused(1)
			s.step(change)
		}},
		{"a tag that has succeeded before is refused and proposed", "True Outcomes: replica 1", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.Answered(1)
			s.Arrived(1)
			s.Refused(1)
			if s.violation == "" {
				s.propose(1, "b")
			} else {
				s.violation = "too early: " + s.violation
			}
		}},
		{"the host does not announce its proposals", "", func(s *sole) {
			s.Refused(1)
			s.elect()
			s.propose(1, "b")
			s.Answered(1)
		}},
		{"the host passes on the core's refusal, and tries again", "True Outcomes", func(s *sole) {
			s.Arrived(1)
			s.propose(1, "a")
			s.Refused(1)
			s.elect()
			s.propose(1, "a")
		}},
		{"a Replica refuses, and the host tries again", "", func(s *sole) {
			s.Arrived(1)
			s.propose(1, "a")
			s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerRefused})
			s.elect()
			s.propose(1, "a")
			s.Answered(1)
		}},
		{"a client's retry is not announced, and neither was its request", "", func(s *sole) {
			s.propose(1, "a")
			s.Refused(1)
			s.elect()
			s.propose(1, "a")
			s.Answered(1)
		}},
		{"a retry is announced", "", func(s *sole) {
			s.Arrived(1)
			s.Refused(1)
			s.Arrived(1)
			s.propose(1, "a")
		}},
		{"another command has the tag", "", func(s *sole) {
			s.propose(1, "a")
			s.Refused(1)
			s.propose(1, "b")
		}},
		{"the host retries without telling the client", "", func(s *sole) {
			s.propose(1, "a")
			s.elect()
			s.propose(1, "a")
			s.Answered(1)
		}},
		{"a failed read had the tag", "", func(s *sole) {
			s.read(1)
			s.Refused(1)
			s.propose(1, "a")
		}},
	})
}

func TestFurtherAttempts(t *testing.T) {
	// commit leaves a committed request whose client has no answer, at a replica that refuses all further ones.
	commit := func(s *sole) {
		s.elect()
		s.propose(1, "a")
		s.step(core.Input{Kind: core.InputResign, Tag: 2})
	}
	unknown := &replica.Answer{Tag: 1, Kind: replica.AnswerUnknown}
	refusal := &replica.Answer{Tag: 1, Kind: replica.AnswerRefused}

	runSoleCases(t, []soleCase{
		{"the last is refused", "True Outcomes", func(s *sole) {
			s.Arrived(1)
			commit(s)
			s.propose(1, "a, with a new timestamp")
			s.propose(1, "a, with another")
			s.Refused(1)
		}},
		{"the host does not announce its proposals", "True Outcomes", func(s *sole) {
			commit(s)
			s.propose(1, "a")
			s.Refused(1)
		}},
		{"the first succeeds", "", func(s *sole) {
			commit(s)
			s.propose(1, "a")
			s.Answered(1)
		}},
		{"a client's retry is refused", "", func(s *sole) {
			s.Arrived(1)
			commit(s)
			s.Arrived(1)
			s.propose(1, "a")
			s.Refused(1)
		}},
		{"another command with the tag is refused", "", func(s *sole) {
			commit(s)
			s.propose(1, "b")
			s.Refused(1)
		}},
		{"a host of replica tries again after an unknown outcome", "True Outcomes", func(s *sole) {
			s.Arrived(1)
			commit(s)
			s.Replied(unknown)
			s.propose(1, "a")
			s.Replied(refusal)
		}},
		{"that may be a client's retry if nothing is announced", "", func(s *sole) {
			commit(s)
			s.Replied(unknown)
			s.propose(1, "a")
			s.Replied(refusal)
		}},
	})
}

func TestRefusalAfterASuccess(t *testing.T) {
	succeed := func(s *sole) {
		s.elect()
		s.propose(1, "a")
		s.step(core.Input{Kind: core.InputApplied, Applied: s.committed})
		s.Answered(1)
	}
	runSoleCases(t, []soleCase{
		{"the host does not announce its proposals", "", func(s *sole) {
			succeed(s)
			s.Refused(1)
			s.Refused(1)
			s.propose(1, "b")
			s.Answered(1)
		}},
		{"the core has got the new request", "True Outcomes", func(s *sole) {
			succeed(s)
			s.propose(1, "b")
			s.Refused(1)
		}},
		{"the host announces a new request", "", func(s *sole) {
			s.Arrived(1)
			succeed(s)
			s.Arrived(1)
			s.Refused(1)
		}},
		{"the host would have announced a new request", "True Outcomes", func(s *sole) {
			s.Arrived(1)
			succeed(s)
			s.Refused(1)
		}},
		{"only a read that has failed was announced", "", func(s *sole) {
			succeed(s)
			s.Arrived(1)
			s.propose(1, "b")
			s.Answered(1)
			s.Refused(1)
		}},
		{"a read with the tag fails", "", func(s *sole) {
			s.Arrived(1)
			succeed(s)
			s.step(core.Input{Kind: core.InputResign, Tag: 2})
			s.Arrived(1)
			s.read(1)
			s.Refused(1)
		}},
	})
}

func TestReadsThatShareAnInput(t *testing.T) {
	runSoleCases(t, []soleCase{
		{"both arrive before it", "", func(s *sole) {
			s.elect()
			s.Arrived(1)
			s.Arrived(1)
			s.read(1)
			s.Read(1)
			s.Read(1)
		}},
		{"one arrives after it", "Reads Current", func(s *sole) {
			s.elect()
			s.Arrived(1)
			s.read(1)
			s.Arrived(1)
			s.Read(1)
		}},
	})
}

func TestHostOfReplica(t *testing.T) {
	runSoleCases(t, []soleCase{
		{"a false success", "True Outcomes", func(s *sole) { s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerApplied}) }},
		{"a false refusal", "True Outcomes", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerRefused})
		}},
		{"true answers", "", func(s *sole) {
			s.elect()
			s.propose(1, "a")
			s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerRefused, Read: true})
			s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerUnknown})
			s.Replied(&replica.Answer{Tag: 1, Kind: replica.AnswerApplied})
			s.Replied(&replica.Answer{Tag: 2, Kind: replica.AnswerApplied, Read: true})
		}},
	})

	s := newSole(t)
	s.Replied(&replica.Answer{Kind: replica.AnswerApplied, Read: true})
	asksForACall := func(line string) bool { return strings.Contains(line, "Read was") || strings.Contains(line, "Arrived") }
	if unseen := s.cluster.Unseen(); slices.ContainsFunc(unseen, asksForACall) {
		t.Errorf("Unseen asks for calls that such a host does not make: %q", unseen)
	}
}

func TestNothingCheckedFails(t *testing.T) {
	for want, run := range map[string]func(*hosttest.Cluster){
		"no replica has called Process.Start": func(*hosttest.Cluster) {},
		"call Process.Input": func(c *hosttest.Cluster) {
			p, state := startAlone(c, 1)
			p.Synced(func() (core.State, error) { return state, nil })
		},
	} {
		var f fakeTest
		run(hosttest.Test(&f))
		f.cleanup()
		if !strings.Contains(f.errors, want) {
			t.Errorf("the errors are %q, want %q", f.errors, want)
		}
	}

	t.Run("a skipped test does not", func(t *testing.T) {
		hosttest.Test(t)
		t.Skip("it is skipped on purpose")
	})
}
