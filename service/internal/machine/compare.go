package machine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// comparison finds the first place in which an argument or a result differs from what its JSON decodes to.
//
// It allows what the type itself asks for: omitempty makes an empty value nil, an interface receives the types of JSON,
// and a struct's own methods decide what belongs to it. A time keeps its instant and its offset.
type comparison struct {
	result    bool   // clients in other languages can read its large integers
	path, why string // of the difference
	depth     int
	spelling  [][2]string // each json.RawMessage as it was decoded and as it was sent
}

const changes = "would change"

func (c *comparison) require(same bool, why string) {
	if !same && c.why == "" {
		c.why = why
	}
}

// within compares the parts at a step of the path. back is invalid inside an interface.
func (c *comparison) within(step func() string, sent, back reflect.Value) {
	// A promoted MarshalJSON can hide a cycle from encoding/json.
	if c.require(c.depth < depthMax, "is too deep"); c.why == "" {
		c.depth++
		if c.compare(sent, back); c.why != "" && c.depth < 20 {
			c.path = step() + c.path
		}
		c.depth--
	}
}

// open returns a copy of v that has an address, or v itself without the restrictions of an unexported field.
func open(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	}
	p := reflect.New(v.Type()).Elem()
	p.Set(v)
	return p
}

func (c *comparison) compare(sent, back reflect.Value) {
	sent = open(sent)
	untyped := !back.IsValid()
	if untyped {
		back = sent
	}
	back = open(back)
	part := func(v reflect.Value) reflect.Value {
		if untyped {
			return reflect.Value{}
		}
		return v
	}
	if c.compareKnown(sent, back) {
		return
	}
	switch k := sent.Kind(); {
	case k == reflect.String:
		c.require(utf8.ValidString(sent.String()), "is not valid UTF-8, and would change")
		c.require(sent.String() == back.String() || sent.Type() == reflect.TypeFor[json.Number](), changes)
	case sent.CanFloat():
		c.require(math.Float64bits(sent.Float()) == math.Float64bits(back.Float()), changes)
	case untyped && !c.result && (sent.CanInt() || sent.CanUint()):
		exactly := sent.CanInt() && new(big.Float).SetInt64(sent.Int()).MinPrec() <= 53 ||
			sent.CanUint() && new(big.Float).SetUint64(sent.Uint()).MinPrec() <= 53
		c.require(exactly, "is an integer in an interface, and would be rounded")
	case k <= reflect.Uintptr:
		c.require(sent.Equal(back), changes)
	case k == reflect.Interface && !sent.IsNil():
		c.compare(sent.Elem(), reflect.Value{})
	case k == reflect.Pointer:
		if c.require(sent.IsNil() == back.IsNil(), changes); c.why == "" && !sent.IsNil() {
			c.compare(sent.Elem(), part(back.Elem()))
		}
	case k == reflect.Slice && sent.Type().Elem().Kind() == reflect.Uint8 && !exact.HasMethods(sent.Type()):
		c.require(bytes.Equal(sent.Bytes(), back.Bytes()), changes)
	case k == reflect.Slice || k == reflect.Array:
		c.require(sent.Len() == back.Len(), changes)
		for i := 0; i < sent.Len() && c.why == ""; i++ {
			c.within(func() string { return fmt.Sprint("[", i, "]") }, sent.Index(i), part(back.Index(i)))
		}
	case k == reflect.Map:
		c.require(sent.Len() == back.Len(), "has keys that would change")
		for key, value := range sent.Seq2() {
			// A key that is not found has an address inside, as a time has, or is not valid UTF-8.
			step, other := func() string { return fmt.Sprintf("[%.40q]", fmt.Sprint(key)) }, back.MapIndex(key)
			if !other.IsValid() || untyped {
				c.require(key.Kind() == reflect.Struct || untyped, "has keys that would change")
				c.within(step, key, reflect.Value{})
			}
			c.within(step, value, part(other))
		}
	case k == reflect.Struct:
		for _, f := range fieldsOf(sent.Type()) {
			if info := sent.Type().Field(f.index); !exact.IsMutex(info.Type) && (!untyped || info.IsExported() || f.inline) {
				c.within(func() string { return "." + info.Name }, sent.Field(f.index), part(back.Field(f.index)))
			}
		}
	}
}

// compareKnown compares values whose fields or elements do not matter, and reports whether these are such values.
func (c *comparison) compareKnown(sent, back reflect.Value) bool {
	switch a := sent.Addr().Interface().(type) {
	case *time.Time:
		b := back.Interface().(time.Time)
		_, offsetA := a.Zone()
		_, offsetB := b.Zone()
		c.require(a.Equal(b) && offsetA == offsetB, changes)
	case *big.Float:
		c.require(a.Cmp(back.Addr().Interface().(*big.Float)) == 0, "would be rounded")
	case *json.RawMessage:
		if text := strings.Trim(string(*a), blankDigits); text != "" && text != string(back.Bytes()) {
			c.spelling = append(c.spelling, [2]string{string(back.Bytes()), text})
			c.require(len(back.Bytes()) > 0, changes)
		}
	default:
		if !exact.HasMethods(sent.Type()) {
			return false
		}
		if sent.CanInt() || sent.CanUint() {
			c.require(sent.Equal(back), changes)
			return true
		}
		x, _ := stablejson.Marshal(a, false) // it has been encoded before
		y, _ := stablejson.Marshal(back.Addr().Interface(), false)
		slices.Sort(x) // the methods may write a set in any order
		slices.Sort(y)
		c.require(bytes.Equal(x, y), changes)
	}
	return true
}
