package exact

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"math/big"
	"os"
	"reflect"
	"testing"
	"time"
)

var updateFaithful = flag.Bool("update-faithful", false, "write testdata/revision4.bin")

type (
	maskedKey struct{ text string }
	// keyring has ordinary methods, which write the mask of its key.
	keyring struct {
		Owner string
		Key   maskedKey
	}
	keyList  [1]struct{ Key maskedKey }
	verbatim struct{ text string }
	// shelf rebuilds an index of pointers into its slice, and has a count that its JSON lacks.
	shelf struct {
		books []book
		last  *book
		reads int
	}
	book struct{ Title string }
)

func (maskedKey) MarshalText() ([]byte, error)       { return []byte("***"), nil }
func (k *maskedKey) UnmarshalText(text []byte) error { k.text = string(text); return nil }

func (k keyring) MarshalJSON() ([]byte, error) { return json.Marshal([]any{k.Owner, k.Key}) }
func (k *keyring) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{&k.Owner, &k.Key})
}

func (keyList) MarshalText() ([]byte, error) { return []byte("some keys"), nil }
func (*keyList) UnmarshalText([]byte) error  { return errors.New("keys cannot be read") }

func (v verbatim) MarshalText() ([]byte, error)     { return []byte("<" + v.text), nil }
func (v *verbatim) UnmarshalText(text []byte) error { v.text = string(text[1:]); return nil }

func (s shelf) MarshalJSON() ([]byte, error) { return json.Marshal(s.books) }
func (s *shelf) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, &s.books)
	s.last = &s.books[len(s.books)-1]
	return err
}

type secrets struct {
	Key      maskedKey
	Ring     keyring
	List     keyList
	ByKey    map[maskedKey]int
	Verbatim verbatim
}

func saveFaithfully[T any](t *testing.T, v *T) []byte {
	t.Helper()
	var draft bool
	b, _, err := Save(v, Options{ByFields: true, Draft: &draft})
	if err == nil && draft {
		b, err = Refine(b, new(T), Verify)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestMethodsAreUsedOnlyIfTheyGiveTheValueBack(t *testing.T) {
	want := secrets{maskedKey{"a"}, keyring{"ada", maskedKey{"b"}}, keyList{{maskedKey{"c"}}},
		map[maskedKey]int{{"d"}: 1, {"e"}: 2}, verbatim{"plain"}}
	b := saveFaithfully(t, &want)
	if *updateFaithful {
		_ = os.WriteFile("testdata/revision4.bin", b, 0o666) // the comparison shows a failure
	}
	golden, err := os.ReadFile("testdata/revision4.bin")
	if err != nil || !bytes.Equal(b, golden) || !bytes.Contains(b, []byte("<plain")) {
		t.Errorf("the encoding is %q; error: %v", b, err)
	}

	var got secrets
	if err := Verify(b, &got); err != nil || !reflect.DeepEqual(got, want) || Hash(&got, false) != Hash(&want, false) {
		t.Errorf("got %+v; error: %v", got, err)
	}
}

func TestStoredFieldsMeetOtherTypes(t *testing.T) {
	b := saveFaithfully(t, &struct{ Key maskedKey }{maskedKey{"a"}})

	var plain struct{ Key struct{ text string } }
	if err := Decode(b, &plain); err != nil || plain.Key.text != "a" {
		t.Errorf("without the methods: %+v; error: %v", plain, err)
	}
	for _, err := range []error{Decode(b, new(struct{ Key keyring })), Decode(b, new(struct{}))} {
		if !errors.Is(err, ErrLoss) {
			t.Errorf("without the field: %v", err)
		}
	}
}

func TestIndexIsStillRebuilt(t *testing.T) {
	books := []book{{"a"}}
	var got shelf
	if err := Decode(saveFaithfully(t, &shelf{books, &books[0], 7}), &got); err != nil || got.last != &got.books[0] {
		t.Errorf("got %+v; error: %v", got, err)
	}
}

type (
	unit struct{ Name string }
	// scaled is a decimal, whose text drops the needless zero.
	scaled struct {
		tenths *big.Int
		zeros  int
	}
	seconds time.Time
)

var (
	euro       = &unit{"EUR"}
	unmarshals int
)

type counted struct{ text string }

func (c counted) MarshalText() ([]byte, error) { return []byte(c.text), nil }
func (c *counted) UnmarshalText(text []byte) error {
	unmarshals++
	c.text = string(text)
	return nil
}

func (s scaled) MarshalText() ([]byte, error) { return s.tenths.MarshalText() }
func (s *scaled) UnmarshalText(text []byte) error {
	s.tenths = new(big.Int)
	return s.tenths.UnmarshalText(text)
}

func (s seconds) MarshalJSON() ([]byte, error) { return json.Marshal(time.Time(s).Unix()) }
func (s *seconds) UnmarshalJSON(text []byte) error {
	var unix int64
	err := json.Unmarshal(text, &unix)
	*s = seconds(time.Unix(unix, 0).UTC())
	return err
}

func TestUnmarshalDoesNotRunWhileCommandsWait(t *testing.T) {
	unmarshals = 0
	if _, _, err := Save(&counted{"a"}, Options{Draft: new(bool)}); err != nil || unmarshals != 0 {
		t.Errorf("Save has called Unmarshal %d times; error: %v", unmarshals, err)
	}
}

func TestDecimalStaysItsText(t *testing.T) {
	if b := saveFaithfully(t, &scaled{big.NewInt(125), 1}); bytes.Contains(b, []byte("zeros")) {
		t.Errorf("the encoding is %q", b)
	}
}

func TestDefinedTimeIsKept(t *testing.T) {
	want := seconds(time.Unix(7, 9).UTC())
	var got seconds
	if err := Decode(saveFaithfully(t, &want), &got); err != nil || got != want {
		t.Errorf("got %v; error: %v", time.Time(got), err)
	}
}
