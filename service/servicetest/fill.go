package servicetest

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"time"
)

// A style is the kind of argument that one call gets. An argument whose fields were all drawn separately would nearly
// always have one that the operation rejects.
type style int

const (
	fresh    style = iota // small values, so that commands often meet
	familiar              // values that the service already has
	awkward               // like familiar, but some values are extreme or odd
	deep                  // like familiar, but one path through a recursive type is long
)

// A filler draws one argument by reflection.
type filler struct {
	r         *rand.Rand
	style     style
	json      bool // the codec is JSON
	operation string
	known     func() []sample
	salt      uint64
	left      int // the number of elements and pointers that may still be added
}

func newFiller(r *rand.Rand, operation string, known func() []sample, json bool) *filler {
	styles := [...]style{fresh, fresh, fresh, fresh, familiar, familiar, familiar, familiar, familiar, familiar, familiar,
		familiar, awkward, awkward, awkward, deep}
	return &filler{r: r, style: oneOf(r, styles[:]...), operation: strings.ToLower(operation), known: known,
		json: json, salt: r.Uint64()}
}

// argument returns a pointer to a new argument of type t.
func (f *filler) argument(t reflect.Type) any {
	v := reflect.New(t)
	f.left = 64
	f.fill(v.Elem(), "", 0)
	return v.Interface()
}

// oddOf returns one of values. JSON has no encoding for the last few, and a large argument would always have one.
func oddOf[T any](f *filler, values []T, few int) T {
	if f.json {
		values = values[:len(values)-few]
	}
	return oneOf(f.r, values...)
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// fill sets v, which lies in a field behind some references, to a random value.
func (f *filler) fill(v reflect.Value, field string, references int) {
	r, odd := f.r, f.style == awkward && f.r.IntN(2) == 0
	if (!v.CanSet() && v.Kind() != reflect.Struct) || (v.CanSet() && f.fillSpecial(v, odd)) || (!odd && f.reuse(v, field)) {
		return
	}
	if v.CanSet() && f.fillOpaque(v, odd) {
		return
	}
	switch k := v.Kind(); {
	case k == reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case v.CanInt() && odd:
		v.SetInt(oddInt(r, v.Type().Bits()))
	case v.CanInt():
		v.SetInt(int64(number(r) - 1))
	case v.CanUint() && odd:
		v.SetUint(uint64(oddInt(r, v.Type().Bits()))) // the negative ones become the upper half
	case v.CanUint():
		v.SetUint(uint64(number(r)))
	case k == reflect.Float32 && odd:
		v.SetFloat(oneOf(r, math.MaxFloat32, -math.MaxFloat32, math.SmallestNonzeroFloat32, 1<<24, oddOf(f, oddFloats, 3)))
	case k == reflect.Float64 && odd:
		v.SetFloat(oneOf(r, math.MaxFloat64, -math.MaxFloat64, math.SmallestNonzeroFloat64, 1<<53, oddOf(f, oddFloats, 3)))
	case v.CanFloat():
		v.SetFloat(float64(number(r)-1) / 10)
	case k == reflect.String && odd:
		v.SetString(oddOf(f, oddStrings, 1))
	case k == reflect.String:
		v.SetString(oneOf(r, "a", "b", "c", "d", "a", "b", "c", ""))
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 && odd:
		v.SetBytes(oneOf(r, nil, []byte(oneOf(r, oddStrings...))))
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		v.SetBytes(fmt.Append(nil, number(r)))
	case k == reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Field(i), strings.ToLower(v.Type().Field(i).Name), references)
		}
	case k == reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i), field, references)
		}
	case k == reflect.Slice || k == reflect.Map || k == reflect.Pointer || (k == reflect.Interface && v.NumMethod() == 0):
		f.fillReference(v, field, references+1, odd)
	}
}

// fillReference fills a slice, a map, a pointer or an empty interface, or leaves it nil.
func (f *filler) fillReference(v reflect.Value, field string, references int, odd bool) {
	const referencesMax, wide = 4, 24
	r, t := f.r, v.Type()
	n := r.IntN(4)
	switch {
	case f.style == deep:
		n = 1
	case references > referencesMax || (odd && r.IntN(3) == 0):
		return
	case odd:
		n = oneOf(r, 0, wide)
	}
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Interface {
		n = min(n, 1)
	}
	n = min(n, f.left)
	f.left -= n
	element := func(t reflect.Type) reflect.Value {
		if v.Kind() != reflect.Pointer {
			f.salt += uint64(min(n-1, 1)) // Several elements name several records.
		}
		one := reflect.New(t).Elem()
		f.fill(one, field, references)
		return one
	}
	switch v.Kind() {
	case reflect.Slice:
		for v.Set(reflect.MakeSlice(t, 0, n)); v.Len() < n; {
			v.Set(reflect.Append(v, element(t.Elem())))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range n {
			if key := element(t.Key()); key.Comparable() {
				v.SetMapIndex(key, element(t.Elem()))
			}
		}
	case reflect.Pointer:
		if n > 0 {
			v.Set(element(t.Elem()).Addr())
		}
	default:
		if n > 0 {
			v.Set(element(reflect.TypeOf(oneOf[any](r, "", 0.0, false, []any{}, map[string]any{}))))
		}
	}
}

// fillSpecial fills the types whose kind does not tell their meaning, and reports whether v has one of them.
func (f *filler) fillSpecial(v reflect.Value, odd bool) bool {
	r := f.r
	switch p := v.Addr().Interface().(type) {
	case *time.Duration:
		*p = time.Duration(r.IntN(20)) * 100 * time.Millisecond
		if odd {
			*p = time.Duration(oddInt(r, 64))
		}
	case *time.Time:
		*p = founded.Add(time.Duration(r.IntN(10)) * oneOf(r, time.Second, 24*time.Hour))
		if odd {
			*p = oddOf(f, oddTimes, 1)
		}
	case *big.Int:
		p.SetInt64(int64(number(r) - 1))
		if odd {
			p.Lsh(big.NewInt(oddInt(r, 64)), 100)
		}
	case *json.Number:
		*p = json.Number(fmt.Sprint(number(r)))
		if odd {
			*p = oneOf[json.Number](r, "-0", "1.10", "1e400", "18446744073709551616")
		}
	case *json.RawMessage:
		*p = fmt.Append(nil, number(r))
		if odd {
			*p = json.RawMessage(oneOf(r, `null`, `{"b":1.10,"a":[],"a":{}}`, `"<\u00e9>"`, `18446744073709551616`))
		}
	default:
		return false
	}
	return true
}

// number is mostly tiny.
func number(r *rand.Rand) int {
	if r.IntN(3) == 0 {
		return r.IntN(100)
	}
	return r.IntN(6)
}

// oddInt returns an integer of some bits that overflows a sum, or that a float64 cannot hold. It leaves out the sizes
// at which a careless allocation would exhaust the machine's memory instead of failing at once.
func oddInt(r *rand.Rand, bits int) int64 {
	most := int64(math.MaxInt64) >> (64 - bits)
	return oneOf(r, most, most-1, most/2+1, -most, -most-1, min(most, 1<<53+1), -1, 0)
}

var (
	oddFloats  = []float64{math.Copysign(0, -1), 0.1 + 0.2, 1e21, 1e-7, math.NaN(), math.Inf(1), math.Inf(-1)}
	oddStrings = []string{"", " ", "a ", "A", "a/b", "a,b", "a:b", "a\x00b", "../a", "-1", "null", "%s", "é\"\n", "e\u0301", "<&>'\\",
		"\u2028", "\ufffd", "\U0001f6a2", strings.Repeat("long", 80), strings.Repeat("é", 150), strings.Repeat("0", 1025), "\xff\xfe"}
	oddTimes = []time.Time{{}, time.Unix(0, 0).UTC(), time.Unix(-1, 1).UTC(), time.Unix(1<<31, 0).UTC(),
		time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 999_999_999, time.UTC),
		time.Date(2028, 2, 29, 23, 59, 59, 123_456_789, time.FixedZone("", -(9*3600+1800))),
		founded.In(time.FixedZone("", 14*3600)), time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)}
)
