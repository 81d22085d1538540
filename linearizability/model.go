package linearizability

// Model specifies the state machine's behavior as clients may rely on it. It should be obviously correct rather than
// fast. A minimal model is:
//
//	type counter struct{}
//
//	func (counter) Init() any { return uint64(0) }
//
//	func (counter) Step(state any, input, output []byte) (any, bool, error) {
//		next := state.(uint64) + uint64(len(input)) // a command adds its length
//		ok := output == nil || string(output) == fmt.Sprint(next)
//		return next, ok, nil
//	}
//
// A model may also implement Equaler, Hasher, Describer and Grouper. Its methods need
// not be safe for concurrent use; several checkers may share a model if its methods
// change none of its fields.
type Model interface {
	// Init returns the state before the first command.
	Init() any

	// Step reports whether the machine, in this state, could have taken input and answered
	// output, and returns the state after that. A nil output means that the answer is
	// unknown: any answer is then right, and ok says whether the command can take effect at
	// all. (An answer of no bytes is empty, not nil.) The result must depend only on the
	// arguments. States that were passed in or returned before must stay valid, since the
	// checker goes back to them. Step may keep input and output until the check is over.
	//
	// Step returns an error for something that the model cannot check, such as an input of an unknown kind. That ends
	// the check without a verdict. An output that the machine would never give is not an error: Step returns ok ==
	// false for it.
	Step(state any, input, output []byte) (next any, ok bool, err error)
}

// Timed is a Model whose state also depends on log time.
type Timed interface {
	// Passes reports whether the command input advances the machine to its entry's log time. An input that the machine
	// refuses outright may not.
	Passes(input []byte) bool
	// StepAt is like Step, at the given log time in ticks. Step is then used only for operations without a log time,
	// which never took effect, so it may be too permissive.
	StepAt(state any, time uint64, input, output []byte) (next any, ok bool, err error)
}

// Equaler is a Model that compares its own states. Otherwise they are compared by == or, if
// they hold slices or maps, by reflect.DeepEqual, which is slower.
type Equaler interface {
	// Equal reports whether two states behave identically from now on. A false negative only slows the check down. A
	// false positive may cause a wrong Illegal, but never a wrong Ok.
	Equal(a, b any) bool
}

// Hasher is a Model that hashes its states, so that Whole compares fewer of them. Equal
// states must have equal hashes.
type Hasher interface {
	Hash(state any) uint64
}

// Describer is a Model that can describe operations and states in a few words, for
// violations, pictures and history files.
type Describer interface {
	// Describe describes one operation: its input, and its output unless that is nil.
	Describe(input, output []byte) string
	DescribeState(state any) string
}

// Grouper is a Model whose operations concern keys, so that a picture can show only the
// operations that are related to each other.
type Grouper interface {
	// Spans appends to dst the keys that an operation reads or writes.
	Spans(dst []Span, input []byte) ([]Span, error)
	// Group returns the model for the operations of one group, which does not see those of
	// other groups. It may be more lenient than the model itself.
	Group() Model
}

// Span is the range of keys from From, included, to To, excluded; an empty To means no
// upper bound. The span of the single key k is {k, k + "\x00"}.
type Span struct{ From, To string }

// Verdict is the verdict of a check. The zero Verdict is Unknown, which is not a pass.
type Verdict uint8

const (
	// Unknown: the budget of the check was used up.
	Unknown Verdict = iota
	// Ok: the history is linearizable.
	Ok
	// Illegal: it is not linearizable, or, for Points, not in the order of the log.
	Illegal
)

func (v Verdict) String() string {
	switch v {
	case Ok:
		return "ok"
	case Illegal:
		return "illegal"
	}
	return "unknown"
}
