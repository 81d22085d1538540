package exact

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"
)

type (
	posting struct {
		time.Time
		Amount int
	}
	accounts struct{ NextID int }
	holds    struct{ NextID int }
	shadowed struct {
		accounts
		holds
		sync.Mutex
	}
	date time.Time
	tree struct {
		value    float32
		children []tree
		next     *tree
	}
)

// The test reaches these fields only by reflection.
var _ = tree{value: 0, children: nil, next: nil}

var (
	keyTypes = []reflect.Type{reflect.TypeFor[bool](), reflect.TypeFor[int8](), reflect.TypeFor[int](), reflect.TypeFor[uint16](),
		reflect.TypeFor[uint64](), reflect.TypeFor[byte](), reflect.TypeFor[float32](), reflect.TypeFor[float64](),
		reflect.TypeFor[complex128](), reflect.TypeFor[string](), reflect.TypeFor[netip.Addr](), reflect.TypeFor[accounts](),
		reflect.TypeFor[[2]string](), reflect.TypeFor[color]()}
	leafTypes = append([]reflect.Type{reflect.TypeFor[time.Time](), reflect.TypeFor[date](), reflect.TypeFor[posting](),
		reflect.TypeFor[shadowed](), reflect.TypeFor[json.RawMessage](), reflect.TypeFor[json.Number](), reflect.TypeFor[net.IP](),
		reflect.TypeFor[big.Int](), reflect.TypeFor[big.Float](), reflect.TypeFor[big.Rat](), reflect.TypeFor[tree]()}, keyTypes...)
	unfitTypes = []reflect.Type{reflect.TypeFor[fmt.Stringer](), reflect.TypeFor[func()](), reflect.TypeFor[chan int](),
		reflect.TypeFor[map[*int]int](), reflect.TypeFor[strings.Builder]()}
)

// drawType adds the names of the fields that must be refused to unfit.
func drawType(t *rapid.T, depth int, unfit *[]string) reflect.Type {
	switch kind := rapid.IntRange(0, 7).Draw(t, "kind"); {
	case depth == 0 || kind == 0:
		return rapid.SampledFrom(leafTypes).Draw(t, "leaf")
	case kind == 1:
		return reflect.SliceOf(drawType(t, depth-1, unfit))
	case kind == 2:
		return reflect.ArrayOf(rapid.IntRange(0, 3).Draw(t, "length"), drawType(t, depth-1, unfit))
	case kind == 3:
		return reflect.PointerTo(drawType(t, depth-1, unfit))
	case kind == 4:
		return reflect.MapOf(rapid.SampledFrom(keyTypes).Draw(t, "key"), drawType(t, depth-1, unfit))
	}
	fields := make([]reflect.StructField, rapid.IntRange(0, 4).Draw(t, "fields"))
	for i := range fields {
		f := &fields[i]
		f.Name = fmt.Sprintf("F%d%d", depth, i)
		f.Tag = rapid.SampledFrom([]reflect.StructTag{"", `json:",omitempty"`, `json:"same"`, `json:",string"`}).Draw(t, "tag")
		if rapid.Bool().Draw(t, "unexported") {
			f.Name, f.PkgPath = strings.ToLower(f.Name), "example.com/bank"
		}
		if rapid.IntRange(0, 40).Draw(t, "unfit") == 20 {
			f.Type, *unfit = rapid.SampledFrom(unfitTypes).Draw(t, "type"), append(*unfit, "."+f.Name+" ")
		} else {
			f.Type = drawType(t, depth-1, unfit)
		}
	}
	return reflect.StructOf(fields)
}

func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

func drawFloat(t *rapid.T) float64 {
	return rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.NaN(), math.Inf(-1), math.Copysign(0, -1)})).Draw(t, "float")
}

func drawValue(t *rapid.T, v reflect.Value, depth int) {
	number := func() int64 { return rapid.Int64().Draw(t, "number") }
	length := func() int { return rapid.IntRange(-1, max(0, 3-depth/3)).Draw(t, "length") } // -1: nil
	switch p := v.Addr().Interface().(type) {
	case *sync.Mutex:
	case *date:
		drawValue(t, reflect.ValueOf((*time.Time)(p)).Elem(), depth)
	case *time.Time:
		zones := []*time.Location{time.UTC, must(time.LoadLocation("Europe/Berlin")), time.FixedZone("", 24*3600), time.FixedZone("odd", -17)}
		*p = time.Unix(number(), number()%1e9).In(rapid.SampledFrom(zones).Draw(t, "zone"))
	case *netip.Addr:
		*p = rapid.SampledFrom([]netip.Addr{{}, netip.MustParseAddr("::ffff:1.2.3.4"), netip.MustParseAddr("1.2.3.4"), netip.MustParseAddr("fe80::1%a")}).Draw(t, "address")
	case *big.Int:
		p.Lsh(big.NewInt(number()), uint(length()+1)*50)
	case *big.Rat:
		p.SetFrac64(number(), number()|1)
	case *big.Float:
		p.SetPrec(uint(length()+2)*70).SetMode(big.ToZero).Quo(big.NewFloat(float64(number())), big.NewFloat(3))
	default:
		drawPlain(t, v, depth, number, length)
	}
}

func drawPlain(t *rapid.T, v reflect.Value, depth int, number func() int64, length func() int) {
	part := func(typ reflect.Type) reflect.Value {
		p := reflect.New(typ).Elem()
		drawValue(t, p, depth+1)
		return p
	}
	switch k := v.Kind(); {
	case k == reflect.Bool:
		v.SetBool(number()%2 == 0)
	case v.CanInt():
		v.SetInt(number())
	case v.CanUint():
		v.SetUint(uint64(number()))
	case v.CanFloat():
		v.SetFloat(drawFloat(t))
	case v.CanComplex():
		v.SetComplex(complex(drawFloat(t), drawFloat(t)))
	case k == reflect.String:
		v.SetString(string(rapid.SliceOfN(rapid.Byte(), 0, 9).Draw(t, "string")))
	case k == reflect.Struct:
		for _, f := range v.Fields() {
			drawValue(t, writable(f), depth+1)
		}
	case k == reflect.Array:
		for i := range v.Len() {
			v.Index(i).Set(part(v.Type().Elem()))
		}
	default:
		switch n := length(); {
		case n > 0 && k == reflect.Pointer:
			v.Set(part(v.Type().Elem()).Addr())
		case n >= 0 && k == reflect.Slice:
			for v.Set(reflect.MakeSlice(v.Type(), 0, 0)); v.Len() < n; {
				v.Set(reflect.Append(v, part(v.Type().Elem())))
			}
		case n >= 0 && k == reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
			for range n {
				v.SetMapIndex(part(v.Type().Key()), part(v.Type().Elem()))
			}
		}
	}
}

// describe is the test's own idea of everything in a value.
func describe(v reflect.Value) string {
	p := reflect.New(v.Type()).Elem()
	p.Set(v)
	switch x := p.Addr().Interface().(type) {
	case *date:
		return describe(reflect.ValueOf(time.Time(*x)))
	case *time.Time:
		return fmt.Sprint(x.Unix(), x.Nanosecond(), x.Location(), x.AddDate(0, 6, 0).Format("-07:00:00"))
	case *big.Float:
		return fmt.Sprint(x.Text('p', 0), x.Prec(), x.Mode(), x.Acc())
	case *big.Int, *big.Rat, *netip.Addr:
		return fmt.Sprint(x)
	}
	var parts []string
	switch k := p.Kind(); {
	case (k == reflect.Pointer || k == reflect.Slice || k == reflect.Map) && p.IsNil():
		return "nil"
	case k == reflect.Pointer:
		return "&" + describe(p.Elem())
	case k == reflect.Struct:
		for _, f := range p.Fields() {
			parts = append(parts, describe(writable(f)))
		}
	case k == reflect.Slice || k == reflect.Array:
		for _, element := range p.Seq2() {
			parts = append(parts, describe(element))
		}
	case k == reflect.Map:
		for key, element := range p.Seq2() {
			parts = append(parts, describe(key)+":"+describe(element))
		}
		slices.Sort(parts)
	default:
		return fmt.Sprintf("%#v", p)
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// A type is refused with the name of a field, or each of its values comes back exactly, and has a hash of its own.
func TestDrawnTypesAndValues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var unfit []string
		typ := drawType(t, 3, &unfit)
		if err := Check(typ); err != nil || len(unfit) > 0 {
			if err == nil || !slices.ContainsFunc(unfit, func(name string) bool { return strings.Contains(err.Error(), name) }) {
				t.Fatalf("%s has the unfit fields %q; error: %v", typ, unfit, err)
			}
			return
		}
		p, value, other := planOf(typ), reflect.New(typ), reflect.New(typ)
		drawValue(t, value.Elem(), 0)
		drawValue(t, other.Elem(), 0)
		sameHash := func() bool { return Hash(value.Interface(), false) == Hash(other.Interface(), false) }
		want := describe(value.Elem())
		if got := describe(other.Elem()); sameHash() != (got == want) {
			t.Fatalf("%s: the hashes are wrong for\n%s\n%s", typ, want, got)
		}
		b, err := encode(p, value.UnsafePointer(), &encoder{sortable: rapid.IntRange(0, 8).Draw(t, "sortable")})
		if err == nil {
			err = decode(b, p, other.UnsafePointer(), ownCheck{sameBytes: true})
		}
		if got := describe(other.Elem()); err != nil || got != want || !sameHash() {
			t.Fatalf("%s: error: %v\nwant %s\ngot  %s", typ, err, want, got)
		}
		b[rapid.IntRange(0, len(b)-1).Draw(t, "damaged")] = rapid.Byte().Draw(t, "with")
		if decode(b, p, other.UnsafePointer(), ownCheck{sameBytes: true}) == nil { // neither may panic
			Hash(other.Interface(), false)
		}
	})
}
