package strictjson

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

type ship struct {
	Name string `json:"name"`
	Crew uint8  `json:"crew"`
	Rig  rig    `json:"rig"`
	Boat *struct {
		Oars int8 `json:"oars"`
	} `json:"boat"`
	Flag  []byte `json:"flag"`
	Fleet []ship `json:"fleet"`
}

type rig []string

func (r *rig) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*[]string)(r))
	if len(*r) > 1 {
		return fmt.Errorf("no sail %q", (*r)[1])
	}
	return err
}

// In these texts, | is a line break.
var mistakes = [][2]string{
	{" |", "it is empty"},
	{`{|"crew": 1,|}`, "line 2: remove the comma before '}'"},
	{`{|"crew": 1||`, "line 2: the JSON ends too early"},
	{`{|// few|"crew": 1}`, "line 2: JSON has no comments"},
	{`{|'crew': 1}`, "line 2: use straight double quotes"},
	{`{|“crew”: 1}`, "line 2: use straight double quotes"},
	{"{|\u00a0}", "line 2: the character U+00A0"},
	{`{|crew: 1}`, "line 2: want the name of a field in double quotes"},
	{`{"crew": 1|"name": ""}`, "line 2: want a comma"},
	{`{|"crew" = 1}`, "line 2: want a colon"},
	{`{|"name": Fram}`, "line 2: unexpected 'F'"},
	{`{"name": "Fram|}`, "line 1: a string has no closing quote"},
	{`{"name": "C:\ships"}`, "line 1: a backslash"},
	{`{}|{}`, "line 2: there is more after"},
	{"{|\"name\": \"Gj\xf8a\"}", "line 2: this is not UTF-8"},
	{`[]`, "line 1: the JSON has a list; want an object"},
	{`{|"crew": "13"|}`, `line 2: the field "crew" has a string; want a whole number from 0 to 255`},
	{`{"boat": {||"oars": 1e2}}`, `line 3: the field "boat.oars" has the number 1e2; want a whole number from -128 to 127`},
	{`{"crew": 1,||"rig": "jib"}`, `line 3: the field "rig" has a string; want a list`},
	{`{"rig": [|"jib",|"oar"]}`, `line 3: no sail "oar"`},
	{`{"crew": 1,|"boat": {|"crew": 2},|"crew": 3}`, `line 3: unknown field "crew"`},
	{`{"fleet": [{"crew": 1},|{"crew": 256},|{}]}`, `line 2: the field "fleet.crew" has the number 256; want a whole`},
	{`{"fleet": [{"crew": 1}, {"boat":|[|1]}]}`, `line 2: the field "fleet.boat" has a list; want an object`},
	{`{"name": "mast",|"m\u0061st":|{}}`, `line 2: unknown field "mast"`},
	{`{|"flag": "red!"}`, `line 2: the field "flag" has a string that is not base64`},
	{`{|"name": "\u00g8"}`, "line 2: a backslash"},
	{`{|"crew": 013}`, "line 2: want a comma"},
	{`{|"crew": 1.}`, "line 2: unexpected '}'"},
	{strings.Repeat("[", depthMax+1) + strings.Repeat("]", depthMax+1), "line 1: lists and objects are nested"},
	{`{"fleet": [{"crew": 1}, {"crew": 1, "boat": {},|"boat": {}}]}`, `line 2: the field "boat" appears twice`},
	{`{"crew": 1,|"Crew": 2}`, `line 2: the field "Crew" appears twice`},
}

func TestMistakes(t *testing.T) {
	for _, c := range mistakes {
		for _, lineEnd := range []string{"\n", "\r\n"} {
			text := strings.ReplaceAll(c[0], "|", lineEnd)
			if err := Unmarshal([]byte(text), new(ship)); err == nil || !strings.HasPrefix(err.Error(), c[1]) {
				t.Errorf("%q: %v, want %s", text, err, c[1])
			}
		}
	}
}

func TestByteOrderMark(t *testing.T) {
	for _, read := range []func([]byte, *ship) error{Unmarshal[ship], Peek[ship]} {
		var s ship
		if err := read([]byte("\ufeff"+`{"crew": 13}`), &s); err != nil || s.Crew != 13 {
			t.Errorf("%+v, %v", s, err)
		}
	}
}

// No text causes a panic, or an error in the words of encoding/json. The scanner agrees with that package on syntax.
func FuzzUnmarshal(f *testing.F) {
	for _, c := range mistakes {
		f.Add([]byte(c[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := Unmarshal(text, new(ship)); err != nil && strings.HasPrefix(err.Error(), "json: ") {
			t.Error(err)
		}
		if s := scanTo(text, len(text)); (s.expected == wantNothing) != json.Valid(text) {
			t.Errorf("the scanner stops at %d with expectation %d", s.at, s.expected)
		}
	})
}

func TestMistakeInALargeTextIsNotSearchedFor(t *testing.T) {
	text := []byte(`{"oops":1` + strings.Repeat(" ", searchBytesMax) + `}`)
	if err := Unmarshal(text, new(struct{})); err == nil || err.Error() != unknownFieldMessage("oops") {
		t.Error(err)
	}
}
