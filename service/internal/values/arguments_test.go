package values_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// sealed is a mask that cannot be decoded, except into an interface.
type sealed struct{ text string }

func (sealed) MarshalText() ([]byte, error) { return []byte("***"), nil }

type label struct{ text string }

func (l label) MarshalText() ([]byte, error) { return []byte(l.text), nil }

func TestMaskIsRefusedWhereverItIsSent(t *testing.T) {
	type login struct{ Password twoWay }
	type profile struct{ Login login }
	type patch struct {
		Password twoWay `json:",omitempty"`
		Login    login  `json:",omitzero"`
		Old      *twoWay
		Note     optional
		Name     verbatim
	}

	for _, argument := range []any{login{}, profile{}, map[string]any{"password": sealed{"secret"}}} {
		text, err := values.MarshalArgument(&argument)
		if err == nil || !strings.Contains(err.Error(), "plain type") {
			t.Errorf("%#v is sent as %s, %v", argument, text, err)
		}
	}
	for _, argument := range []any{patch{}, map[string]any{"name": label{"ada"}}} {
		_, err := values.MarshalArgument(&argument)
		if err != nil {
			t.Errorf("%#v: %v", argument, err)
		}
	}
}

// Account only adds a default, but Go promotes the method to the structs that embed it.
type Account struct{ Currency string }

func (a *Account) UnmarshalJSON(text []byte) error {
	type plain Account
	a.Currency = "EUR"
	return json.Unmarshal(text, (*plain)(a))
}

type deposit struct {
	Account
	Amount int
}

// withdrawal has its own method, which decodes all fields.
type withdrawal struct {
	Account
	Amount int
}

func (w *withdrawal) UnmarshalJSON(text []byte) error {
	var plain struct {
		Currency string
		Amount   int
	}
	err := json.Unmarshal(text, &plain)
	*w = withdrawal{Account{plain.Currency}, plain.Amount}
	return err
}

func TestPromotedUnmarshalLosesNoField(t *testing.T) {
	sent := deposit{Account{"USD"}, 5}
	text, err := values.MarshalArgument(&sent)
	if err == nil || !strings.Contains(err.Error(), "Amount") {
		t.Errorf("the replica would decode %s without its amount: %v", text, err)
	}

	var got deposit
	must(0, values.UnmarshalResult(must(values.MarshalResult(&sent)), &got))
	if got != sent {
		t.Errorf("the result %+v has arrived as %+v", sent, got)
	}

	for text, refused := range map[string]bool{
		`{"All":[{"Currency":"USD"},{"amount":5}]}`:         true,
		`{"All":[{"Currency":"USD","Amount":0},null]}`:      false,
		`{"Own":{"Amount":5},"Only":{"Currency":"USD"}}`:    false,
		`{"ByName":{"a":{"Amount":null},"b":{"Amount":1}}}`: true,
	} {
		err := values.CheckText([]byte(text), reflect.TypeFor[struct {
			All    []*deposit
			ByName map[string]deposit
			Own    withdrawal
			Only   struct{ Account }
		}]())
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "skips the field Amount") {
			t.Errorf("%s: %v", text, err)
		}
	}

	// Here Go promotes the marshaller too, so the JSON lacks the other fields.
	type signed struct {
		Owner
		Amount int
	}
	text, err = values.MarshalArgument(&signed{Owner{"ada", "***"}, 5})
	if err == nil || !strings.Contains(err.Error(), "Amount would change in JSON; give the embedded fields") {
		t.Errorf("the replica would receive %s: %v", text, err)
	}
	must(values.MarshalArgument(&signed{Owner: Owner{"ada", "***"}}))
	must(values.MarshalArgument(&deposit{Account: Account{"USD"}}))
	must(values.MarshalArgument(&withdrawal{Account{"USD"}, 5}))
	must(values.MarshalArgument(&map[string]any{"plain": sent}))
}
