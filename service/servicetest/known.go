package servicetest

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A sample is a string, an integer or a byte array that the service has, and that an argument may therefore name.
type sample struct {
	value  reflect.Value
	hash   uint64 // of the value
	field  string // in lower case; for a key or an element, the name of its map or slice
	record uint64 // is the same for the fields of one element or map entry, and for its key
	id     bool   // it is likely to identify something
	past   bool   // it is from a command, so the state may no longer have it
}

// recentCalls is the number of commands whose results and arguments are sampled. What is older may no longer exist.
const recentCalls = 6

// known returns a function that samples the state and the latest commands. The order of its result is random.
func (c *calls[S]) known(state *S, past Past) func() []sample {
	return sync.OnceValue(func() []sample {
		s := sampler{own: reflect.TypeFor[S]().PkgPath(), ignore: c.options.Ignore}
		if c.options.State != nil {
			s.walk(reflect.ValueOf(c.options.State(state)), sample{}, 0)
		} else if c.service.Open == nil {
			s.walk(reflect.ValueOf(state).Elem(), sample{}, 0)
		}
		for i, call := range past.calls[max(0, len(past.calls)-recentCalls):] {
			op := c.definition.Ops[call.name]
			argument, result := reflect.New(op.Argument), reflect.New(op.Result)
			if past.unmarshal(call.argument, argument.Interface()) == nil && past.unmarshal(call.result, result.Interface()) == nil {
				s.walk(argument.Elem(), sample{record: uint64(i + 1), past: true}, 0)
				s.walk(result.Elem(), sample{record: uint64(i + 1), field: strings.ToLower(call.name), id: true, past: true}, 0)
			}
		}
		return s.samples
	})
}

type sampler struct {
	own     string // the package whose unexported fields are read; those of others may belong to goroutines
	ignore  []string
	samples []sample
}

// walk samples v, which lies at the place that at describes, behind some references.
func (s *sampler) walk(v reflect.Value, at sample, references int) {
	const referencesMax = 6 // ends cycles
	if hash, ok := hashOf(v); ok {
		at.value, at.hash = v, hash
		s.samples = append(s.samples, at)
		return
	}
	inner := at
	switch k := v.Kind(); {
	case k == reflect.Struct:
		for f, field := range v.Fields() {
			ignored := func(pattern string) bool { return strings.HasSuffix("."+pattern, "."+f.Name) }
			if (f.IsExported() || f.PkgPath == s.own) && f.Tag.Get("json") != "-" && !slices.ContainsFunc(s.ignore, ignored) {
				inner.field = strings.ToLower(f.Name)
				inner.id = isID(inner.field)
				s.walk(field, inner, references)
			}
		}
	case references == referencesMax:
	case k == reflect.Pointer || k == reflect.Interface:
		s.walk(v.Elem(), at, references+1)
	case (k == reflect.Slice || k == reflect.Array) && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			inner.record = digest.Word(digest.String(at.record, at.field), uint64(i))
			s.walk(v.Index(i), inner, references+1)
		}
	case k == reflect.Map:
		for key, value := range v.Seq2() {
			first := len(s.samples)
			s.walk(key, sample{field: at.field, id: true, past: at.past}, references+1)
			inner = sample{record: at.record, past: at.past} // The map's name describes its keys.
			for _, part := range s.samples[first:] {
				inner.record = digest.Word(inner.record, part.hash)
			}
			for i := first; i < len(s.samples); i++ {
				s.samples[i].record = inner.record
			}
			s.walk(value, inner, references+1)
		}
	}
}

// hashOf returns the hash of a value that can be a sample.
func hashOf(v reflect.Value) (hash uint64, ok bool) {
	switch {
	case v.CanInt():
		return uint64(v.Int()), true
	case v.CanUint():
		return v.Uint(), true
	case v.Kind() == reflect.String:
		return digest.String(1, v.String()), true
	case v.Kind() == reflect.Array && v.Type().Elem().Kind() == reflect.Uint8: // such as a UUID
		for i := range v.Len() {
			hash = digest.Word(hash, v.Index(i).Uint())
		}
		return hash, true
	}
	return 0, false
}

var idSuffixes = []string{"id", "token", "key", "name", "handle", "ref", "code", "number", "version", "index"}

func isID(field string) bool {
	field = strings.TrimSuffix(field, "s")
	return slices.ContainsFunc(idSuffixes, func(suffix string) bool { return strings.HasSuffix(field, suffix) })
}

// related reports whether two names in lower case are about one thing, such as orderid, orders and cancelorder.
func related(a, b string) bool {
	stem := func(name string) string {
		return strings.TrimRight(strings.TrimSuffix(strings.TrimSuffix(name, "s"), "id"), "_-")
	}
	x, y := stem(a), stem(b)
	return (a != "" && a == b) || (min(len(x), len(y)) >= 3 && (strings.Contains(x, y) || strings.Contains(y, x)))
}

// fits reports whether v can hold the sample.
func (s *sample) fits(v reflect.Value) bool {
	switch from := s.value; {
	case from.CanInt() && v.CanInt():
		return !v.OverflowInt(from.Int())
	case from.CanUint() && v.CanUint():
		return !v.OverflowUint(from.Uint())
	case from.CanInt() && v.CanUint():
		return from.Int() >= 0 && !v.OverflowUint(s.hash)
	case from.CanUint() && v.CanInt():
		return int64(s.hash) >= 0 && !v.OverflowInt(int64(s.hash))
	}
	return s.value.Kind() == v.Kind() && (v.Kind() == reflect.String || s.value.Len() == v.Len())
}

// assign sets v, which the sample fits.
func (s *sample) assign(v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(int64(s.hash))
	case v.CanUint():
		v.SetUint(s.hash)
	case v.Kind() == reflect.String:
		v.SetString(s.value.String())
	default:
		for i := range v.Len() {
			v.Index(i).SetUint(s.value.Index(i).Uint())
		}
	}
}

// reuse sets v, a field of an argument or all of it, to a sample, and reports whether it has.
//
// It prefers samples of the same defined type or with a related name, and then IDs, mostly from the state. Among those it
// draws a field, and then a value. It draws by the highest hash, which does not depend on the order of maps. Fields
// with related names use one salt, so that an argument gets the name of a lock together with its token.
func (f *filler) reuse(v reflect.Value, field string) bool {
	if _, ok := hashOf(v); !ok || f.style == fresh {
		return false
	}
	const plain, id, named = 1, 2, 3
	var best *sample
	var bestRank [5]uint64
	salt, loose, samples := f.r.Uint64(), f.r.IntN(8) == 0, f.known()
	for i := range samples {
		s := &samples[i]
		if !s.fits(v) {
			continue
		}
		tier, recordSalt := uint64(plain), salt
		switch {
		case loose:
		case v.Type().PkgPath() != "" && v.Type() == s.value.Type():
			tier = named
		case related(field, s.field) || (s.id && (field == "" || field == "id") && related(f.operation, s.field)):
			tier, recordSalt = named, f.salt
		case s.id:
			tier = id
		}
		if tier == named && field == "id" && s.field == "id" && f.salt%2 == 0 { // Most records have a field of that name.
			tier = id
		}
		current := uint64(0)
		if !s.past && f.salt/2%4 > 0 {
			current = 1
		}
		rank := [5]uint64{tier, current, digest.Finish(digest.String(salt, s.field)),
			digest.Finish(digest.Word(recordSalt, s.record)), digest.Finish(digest.Word(salt, s.hash))}
		if slices.Compare(rank[:], bestRank[:]) > 0 {
			best, bestRank = s, rank
		}
	}
	// A number with a name of its own is more often an amount than an ID.
	amount := v.Kind() != reflect.String && v.Kind() != reflect.Array && field != "" && !isID(field)
	if best == nil || (((amount && !(best.id && bestRank[0] == named)) || bestRank[0] == plain) && f.r.IntN(2) == 0) {
		return false
	}
	best.assign(v)
	return true
}
