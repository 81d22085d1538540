package exact

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

var updateCorrections = flag.Bool("update-corrections", false, "write testdata/revision4.bin")

type (
	maskedKey struct{ text string }
	// keyring has ordinary methods, which write the mask of its key.
	keyring struct {
		Owner string
		Key   maskedKey
	}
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
	ByKey    map[maskedKey]int
	Verbatim verbatim
}

func saveCorrected[T any](t *testing.T, v *T) []byte {
	t.Helper()
	b, _, err := Save(v, Options{ByFields: true, Corrects: true})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestWhatMethodsDoNotGiveBackIsKept(t *testing.T) {
	want := secrets{maskedKey{"a"}, keyring{"ada", maskedKey{"b"}},
		map[maskedKey]int{{"d"}: 1, {"e"}: 2}, verbatim{"plain"}}
	b := saveCorrected(t, &want)
	if *updateCorrections {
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

func TestCorrectionsMeetOtherTypes(t *testing.T) {
	b := saveCorrected(t, &struct{ Key maskedKey }{maskedKey{"a"}})

	var wider struct{ Key versionedKey }
	if err := Decode(b, &wider); err != nil || wider.Key != (versionedKey{"a", 1}) {
		t.Errorf("with a field that Unmarshal fills: %+v; error: %v", wider, err)
	}
	for _, err := range []error{Decode(b, new(struct{ Key renamedKey })), Decode(b, new(struct{}))} {
		if !errors.Is(err, ErrLoss) && !errors.Is(err, ErrRetyped) {
			t.Errorf("without the field: %v", err)
		}
	}
}

type (
	versionedKey struct {
		text    string
		version int
	}
	renamedKey struct{ secret string }
)

func (versionedKey) MarshalText() ([]byte, error) { return []byte("***"), nil }
func (k *versionedKey) UnmarshalText(text []byte) error {
	*k = versionedKey{string(text), 1}
	return nil
}

func (renamedKey) MarshalText() ([]byte, error)       { return []byte("***"), nil }
func (k *renamedKey) UnmarshalText(text []byte) error { k.secret = string(text); return nil }

func TestIndexIsStillRebuilt(t *testing.T) {
	books := []book{{"a"}}
	var got shelf
	if err := Decode(saveCorrected(t, &shelf{books, &books[0], 7}), &got); err != nil || got.last != &got.books[0] {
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
	if _, err := Begin(&counted{"a"}, Options{Corrects: true}); err != nil || unmarshals != 0 {
		t.Errorf("Begin has called Unmarshal %d times; error: %v", unmarshals, err)
	}
}

func TestDecimalStaysItsText(t *testing.T) {
	if b := saveCorrected(t, &scaled{big.NewInt(125), 1}); bytes.Contains(b, []byte("zeros")) {
		t.Errorf("the encoding is %q", b)
	}
}

// Only the methods know the unit of a number, and which location a time should share.
func TestNumbersAndTimesAreLeftToTheMethods(t *testing.T) {
	v := struct {
		At   seconds
		Card card
	}{seconds(time.Unix(7, 9).UTC()), card{"4111", time.Unix(7, 9).UTC()}}
	earlier, _, err := Save(&v, Options{ByFields: true})
	if b := saveCorrected(t, &v); err != nil || !bytes.Equal(b, earlier) {
		t.Errorf("the encoding is %q instead of %q; error: %v", b, earlier, err)
	}
}

type (
	// card encrypts its number, and rounds its date.
	card struct {
		Number string
		Added  time.Time
	}
	// sealed encrypts its number, but its key service is down.
	sealed struct{ Number string }
	// order writes the name of its customer, to which only the program can link it again.
	order struct {
		customer *book
		name     string
	}
	day struct{ t time.Time }
)

var berlin = time.FixedZone("CET", 3600)

func (c card) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%x %d", c.Number, c.Added.Unix()), nil
}

func (c *card) UnmarshalText(text []byte) error {
	var unix int64
	_, err := fmt.Sscanf(string(text), "%x %d", &c.Number, &unix)
	c.Added = time.Unix(unix, 0).UTC()
	return err
}

func (s sealed) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%x", s.Number), nil }
func (*sealed) UnmarshalText([]byte) error    { return errors.New("timeout") }

func (o order) MarshalText() ([]byte, error) {
	if o.customer == nil {
		return nil, nil
	}
	return []byte(o.customer.Title), nil
}
func (o *order) UnmarshalText(text []byte) error { o.name = string(text); return nil }

func (d day) MarshalText() ([]byte, error) { return []byte(d.t.Format(time.DateOnly)), nil }
func (d *day) UnmarshalText(text []byte) (err error) {
	d.t, err = time.ParseInLocation(time.DateOnly, string(text), berlin)
	return err
}

func TestEncryptedFieldStaysEncrypted(t *testing.T) {
	const number = "4111-1111"
	type payment struct {
		Card card
		Key  maskedKey
	}
	want := payment{card{number, time.Unix(7, 0).UTC()}, maskedKey{"a"}}
	b := saveCorrected(t, &want)
	var got payment
	if err := Verify(b, &got); err != nil || got != want || bytes.Contains(b, []byte(number)) {
		t.Errorf("%q gives %v; error: %v", b, got, err)
	}

	b, sure, err := Save(&sealed{number}, Options{Corrects: true})
	if err != nil || sure || bytes.Contains(b, []byte(number)) || Verify(b, new(sealed)) == nil {
		t.Errorf("if Unmarshal fails, the encoding is %q, and sure is %v; error: %v", b, sure, err)
	}
}

func TestOnlyTheLiveStateIsMarshalled(t *testing.T) {
	type shop struct {
		Order order
		Key   maskedKey
	}
	var got shop
	err := Decode(saveCorrected(t, &shop{order{customer: &book{"ada"}}, maskedKey{"a"}}), &got)
	if err != nil || got != (shop{order{name: "ada"}, maskedKey{"a"}}) {
		t.Errorf("got %+v; error: %v", got, err)
	}
}

func TestKeyWithAZoneIsLeftToItsMethods(t *testing.T) {
	key := day{time.Date(2026, 1, 2, 0, 0, 0, 0, berlin)}
	b, _, err := Save(&map[day]int{key: 1}, Options{CheckKeys: true, ByFields: true, Corrects: true})
	if err != nil {
		t.Fatal(err)
	}

	var got map[day]int
	if err := Verify(b, &got); err != nil || got[key] != 1 {
		t.Errorf("got %v; error: %v", got, err)
	}
}

func TestCommandsMayRunBeforeFinish(t *testing.T) {
	type parts struct {
		Bytes []byte
		Text  *string
	}
	live := hiding[parts]{parts{[]byte("a"), new("b")}}
	draft, err := Begin(&live, Options{Corrects: true})
	if err != nil {
		t.Fatal(err)
	}
	live.value.Bytes[0] = 'x'
	*live.value.Text = "y"

	var got hiding[parts]
	b, _, err := draft.Finish()
	if err := errors.Join(err, Verify(b, &got)); err != nil {
		t.Fatal(err)
	}
	if string(got.value.Bytes) != "a" || *got.value.Text != "b" {
		t.Errorf("got %+v", got)
	}
}

func TestNewMethodsMustNotMaskAStoredSecret(t *testing.T) {
	b := saveCorrected(t, &struct {
		Owner string
		Key   maskedKey
	}{"ada", maskedKey{"a"}})
	if err := Decode(b, new(keyring)); !errors.Is(err, ErrRetyped) {
		t.Errorf("error: %v", err)
	}
}

func FuzzCorrections(f *testing.F) {
	golden, err := os.ReadFile("testdata/revision4.bin")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(golden)
	f.Fuzz(func(_ *testing.T, b []byte) {
		if v := new(secrets); Decode(b, v) == nil {
			Hash(v, false)
		}
	})
}

type (
	// queue writes only the bytes that have not been consumed.
	queue struct {
		bytes    []byte
		consumed int
	}
	// slots writes its names in order.
	slots struct{ names [2]string }
	// salted keeps its text behind a new salt each time.
	salted struct{ text string }
)

var salt byte

func (q queue) MarshalText() ([]byte, error)     { return q.bytes[q.consumed:], nil }
func (q *queue) UnmarshalText(text []byte) error { *q = queue{bytes: text}; return nil }

func (s slots) MarshalJSON() ([]byte, error) {
	return json.Marshal([2]string{min(s.names[0], s.names[1]), max(s.names[0], s.names[1])})
}
func (s *slots) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &s.names) }

func (s salted) MarshalText() ([]byte, error) { return []byte(s.text[min(1, len(s.text)):]), nil }
func (s *salted) UnmarshalText(text []byte) error {
	salt++
	s.text = string(append([]byte{salt}, text...))
	return nil
}

// These values come back in another form, which is no loss. A mixture of both forms would be corrupt.
func TestAnotherLayoutGetsNoCorrection(t *testing.T) {
	v := struct {
		Queue  queue
		Slots  slots
		Salted salted
	}{queue{[]byte("abc"), 1}, slots{[2]string{"b", "a"}}, salted{"\x00key"}}
	earlier, _, err := Save(&v, Options{ByFields: true})
	if b := saveCorrected(t, &v); err != nil || !bytes.Equal(b, earlier) {
		t.Errorf("the encoding is %q instead of %q; error: %v", b, earlier, err)
	}
}

type (
	// nameOnly has methods for an API, which write only its name.
	nameOnly struct {
		Name, Note string
		Credit     int
		visits     int
	}
	// cachedLength leaves out a field on purpose.
	cachedLength struct {
		Name   string
		Length int `json:"-"`
	}
)

func (a nameOnly) MarshalJSON() ([]byte, error)         { return json.Marshal(a.Name) }
func (a *nameOnly) UnmarshalJSON(text []byte) error     { return json.Unmarshal(text, &a.Name) }
func (c cachedLength) MarshalJSON() ([]byte, error)     { return json.Marshal(c.Name) }
func (c *cachedLength) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &c.Name) }

func TestDroppedFieldFailsTheSnapshot(t *testing.T) {
	type state struct {
		Accounts map[string]nameOnly
		Cached   cachedLength
	}
	for account, lost := range map[nameOnly]string{
		{Name: "ada", Credit: 5}:            "Credit",
		{Name: "ada", Note: "a", visits: 1}: "Note", // it gets no correction, because more than texts differ
		{Name: "ada", Note: "a"}:            "",
		{Name: "ada"}:                       "",
	} {
		saved := state{map[string]nameOnly{"ada": account}, cachedLength{"bob", 3}}
		b, _, err := Save(&saved, Options{ByFields: true, Corrects: true})
		if lost != "" {
			if err == nil || !strings.Contains(err.Error(), "lose the field "+lost) || !strings.Contains(err.Error(), `json:"-"`) {
				t.Errorf("%+v: got the error %v", account, err)
			}
			continue
		}

		var got state
		if err := errors.Join(err, Decode(b, &got)); err != nil || got.Accounts["ada"] != account {
			t.Errorf("%+v is restored as %+v; error: %v", account, got, err)
		}
	}
}
