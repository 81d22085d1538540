package exact

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"
)

type (
	// hiding writes a mask, and reads any JSON.
	hiding[T any] struct{ value T }

	// memo caches a value beside the text from which it was derived. Its methods drop both.
	memo[T any] struct {
		text, source string
		derived      T
	}

	// grant masks its secret, and reads its expiry in another location.
	grant struct {
		secret  string
		expires time.Time
	}

	// roster has two indexes of the same objects, and its methods do not keep the order of the second.
	roster struct {
		byName map[string]*book
		all    []*book
	}

	// wallet interns a pointer in each element, and leaves out a cache beside it.
	wallet  struct{ holdings []holding }
	holding struct {
		unit  *unit
		cache string
	}

	revision struct {
		Text string
		Prev *revision
	}
)

func (hiding[T]) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }
func (h *hiding[T]) UnmarshalJSON(text []byte) error {
	_ = json.Unmarshal(text, &h.value) // only a string takes the mask
	return nil
}

func (m memo[T]) MarshalText() ([]byte, error) { return []byte(m.text), nil }
func (m *memo[T]) UnmarshalText(text []byte) error {
	*m = memo[T]{text: string(text)}
	return nil
}

func (k grant) MarshalText() ([]byte, error)     { return k.expires.In(berlin).MarshalText() }
func (k *grant) UnmarshalText(text []byte) error { return k.expires.UnmarshalText(text) }

func (r *roster) add(name string) {
	r.byName[name] = &book{name}
	r.all = append(r.all, r.byName[name])
}

func (r roster) MarshalJSON() ([]byte, error) {
	return json.Marshal(slices.Sorted(maps.Keys(r.byName)))
}

func (r *roster) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*r = roster{byName: map[string]*book{}}
	for _, name := range names {
		r.add(name)
	}
	return err
}

func (w wallet) MarshalJSON() ([]byte, error) { return json.Marshal(len(w.holdings)) }

func (w *wallet) UnmarshalJSON(text []byte) error {
	var count int
	err := json.Unmarshal(text, &count)
	w.holdings = slices.Repeat([]holding{{unit: euro}}, count)
	return err
}

func (r revision) MarshalJSON() ([]byte, error) {
	type plain revision
	return json.Marshal(plain(r))
}

func (r *revision) UnmarshalJSON(text []byte) error {
	type plain revision
	return json.Unmarshal(text, (*plain)(r))
}

// A sample is a value with a test of its restored copy.
type sample struct {
	value  reflect.Value
	intact func(reflect.Value) bool
	masks  bool
}

func sampleOf[T any](v T, intact func(T) bool) sample {
	return sample{value: reflect.ValueOf(v), intact: func(back reflect.Value) bool { return intact(back.Interface().(T)) }}
}

func secretOf[T any](v T) sample {
	s := sampleOf(hiding[T]{v}, func(back hiding[T]) bool { return reflect.DeepEqual(back.value, v) })
	s.masks = true
	return s
}

func grantOf(secret string) sample {
	s := sampleOf(grant{secret, time.Unix(7, 0).UTC()}, func(back grant) bool { return back.secret == secret })
	s.masks = true
	return s
}

// memoOf returns a sample that would be corrupt if its source came back without the derived value.
func memoOf[T any](text string, derived T) sample {
	return sampleOf(memo[T]{text, text, derived}, func(back memo[T]) bool { return back.text == text && back.source == "" })
}

func drawLeafSample(r *rand.Rand) sample {
	text := fmt.Sprint("s", r.Uint32())
	size := 1 + r.IntN(8)

	names := roster{byName: map[string]*book{}}
	var history *revision
	for _, i := range r.Perm(size) {
		names.add(fmt.Sprint(i))
		history = &revision{text, history}
	}

	all := []sample{
		secretOf(text), secretOf([]byte(text)), secretOf(&text), secretOf([2]byte{1, 2}),
		secretOf(struct{ User, Password string }{"ada", text}), secretOf(hiding[string]{text}),
		memoOf(text, true), memoOf(text, size), memoOf(text, 0.5), memoOf(text, &size), memoOf(text, [1]string{text}),
		memoOf(text, time.Unix(7, 0).UTC()), memoOf(text, [1]time.Time{time.Unix(7, 0)}),
		memoOf(text, *big.NewInt(7)), memoOf(text, netip.IPv6Loopback()), memoOf(text, []int{size}),
		grantOf(text),
		sampleOf(names, func(back roster) bool {
			return len(back.all) == size && !slices.ContainsFunc(back.all, func(b *book) bool { return back.byName[b.Title] != b })
		}),
		sampleOf(wallet{slices.Repeat([]holding{{euro, text}}, size)}, func(back wallet) bool {
			return len(back.holdings) == size && back.holdings[size-1].unit == euro
		}),
		sampleOf(history, func(back *revision) bool { return reflect.DeepEqual(back, history) }),
	}
	return all[r.IntN(len(all))]
}

// drawSample puts samples into plain containers.
func drawSample(r *rand.Rand, depth int) sample {
	if depth == 0 {
		return drawLeafSample(r)
	}
	part := drawSample(r, r.IntN(depth))
	t := part.value.Type()
	s := sample{masks: part.masks}

	switch r.IntN(4) {
	case 0:
		s.value = reflect.New(t)
		s.value.Elem().Set(part.value)
		s.intact = func(back reflect.Value) bool { return part.intact(back.Elem()) }
	case 1:
		s.value = reflect.Append(reflect.Zero(reflect.SliceOf(t)), part.value)
		s.intact = func(back reflect.Value) bool { return part.intact(back.Index(0)) }
	case 2:
		key := reflect.ValueOf("k")
		s.value = reflect.MakeMap(reflect.MapOf(key.Type(), t))
		s.value.SetMapIndex(key, part.value)
		s.intact = func(back reflect.Value) bool { return part.intact(back.MapIndex(key)) }
	default:
		other := drawSample(r, depth-1)
		s.value = reflect.New(reflect.StructOf([]reflect.StructField{{Name: "A", Type: t}, {Name: "B", Type: other.value.Type()}})).Elem()
		s.value.Field(0).Set(part.value)
		s.value.Field(1).Set(other.value)
		s.intact = func(back reflect.Value) bool { return part.intact(back.Field(0)) && other.intact(back.Field(1)) }
		s.masks = s.masks || other.masks
	}
	return s
}

// A secret comes back, and so does whatever an Unmarshal method shares. Without a secret, a snapshot is saved as at the
// earlier revision, and so costs the same.
func TestValuesWithMethodsComeBack(t *testing.T) {
	for seed := range uint64(1000) {
		s := drawSample(rand.New(rand.NewPCG(seed, 0)), 3)
		zero := func() reflect.Value { return reflect.New(s.value.Type()) }
		v := zero()
		v.Elem().Set(s.value)

		b, _, err := Save(v.Interface(), Options{ByFields: true, Corrects: true})
		earlier, _, _ := Save(v.Interface(), Options{ByFields: true})
		if slices.Equal(b, earlier) == s.masks {
			t.Errorf("seed %d: %v is saved in %d bytes instead of %d", seed, s.value.Type(), len(b), len(earlier))
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}

		back := zero()
		err = Verify(b, back.Interface())
		if err != nil || !s.intact(back.Elem()) {
			t.Errorf("seed %d: %v does not come back; error: %v", seed, s.value.Type(), err)
		}
	}
}
