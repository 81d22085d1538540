package servicetest

import (
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

func till[T any](version, since uint32) *service.Service[int] {
	s := &service.Service[int]{Name: "till", Version: version}
	service.Command(s, "sell", func(sales *int, _ service.Entry, _ struct{ Price T }) (int, error) {
		*sales++
		return *sales, nil
	}).Since(since)
	return s
}

func TestGoldenSchema(t *testing.T) {
	file := filepath.Join(t.TempDir(), "testdata", "schema.json")
	for i, step := range []struct {
		build  *service.Service[int]
		update bool
		want   string
	}{
		{till[int32](1, 0), false, updateVariable},
		{till[int32](1, 0), true, "[] <nil>"},
		{till[int32](1, 0), false, "[] <nil>"},
		{till[int32](2, 2), false, "has gained Since(2)"},
		{till[int64](2, 0), false, updateVariable},
		{till[int64](2, 0), true, "<nil>"},
		{till[float64](2, 0), true, `"sell": argument.Price has changed from int64 to float64`},
		{till[int64](2, 0), false, "[] <nil>"},
	} {
		if got := fmt.Sprint(checkSchema(definitionOf(t, step.build).Schema(), file, step.update)); !strings.Contains(got, step.want) {
			t.Errorf("step %d: got %s, want %s", i, got, step.want)
		}
	}
}

func TestOldArgumentsMustReplay(t *testing.T) {
	for want, b := range map[string]builds[int, int]{
		"argument.Price":     buildsOf(t, till[float64](1, 0), till[int64](2, 0)),
		"cannot replay sell": buildsOf(t, till[string](1, 0), till[netip.Addr](2, 0)),
		"remove Since":       buildsOf(t, till[int64](1, 0), till[int64](2, 2)),
		"<nil>":              buildsOf(t, till[netip.Addr](1, 0), till[netip.Addr](2, 0)),
	} {
		if err := b.checkSuccessor(t); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// voucher accepts no common notation.
type voucher struct{ code string }

func (v voucher) MarshalText() ([]byte, error) { return []byte(v.code), nil }

func (v *voucher) UnmarshalText(text []byte) error {
	v.code = string(text)
	if v.code != "" && !strings.HasPrefix(v.code, "GIFT-") {
		return errors.New("not a voucher")
	}
	return nil
}

func TestOpaqueTypesAreDrawnOrNamed(t *testing.T) {
	type price struct {
		Share   *big.Rat
		Rounded []rounded
		From    map[netip.Prefix]netip.AddrPort
		Gift    voucher
	}
	got := callsOf(t, till[price](1, 0), &Options[int]{}).undrawn("sell")
	if want := []string{"Gift (servicetest.voucher)"}; !slices.Equal(got, want) {
		t.Errorf("these are always zero: %q, want %q", got, want)
	}
}
