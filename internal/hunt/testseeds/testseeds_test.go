package testseeds

import "testing"

func TestRead(t *testing.T) {
	for _, c := range []struct {
		base, count, single string
		want                Range // zero: an error
	}{
		{"", "", "", Range{1, 5, false}},
		{"42", "", "", Range{42, 5, false}},
		{"42", "1", "", Range{42, 1, true}},
		{"", "1000", "", Range{1, 5, false}},
		{"42", "3", "7", Range{7, 1, true}},
		{"x", "", "", Range{}},
		{"", "0", "", Range{}},
		{"18446744073709551615", "", "", Range{}},
	} {
		t.Setenv(baseVariable, c.base)
		t.Setenv(countVariable, c.count)
		t.Setenv("SINGLE", c.single)
		got, err := Read(5, "SINGLE")
		if (err != nil) != (c.want == Range{}) || (err == nil && got != c.want) {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}
