package textfile

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func TestDecode(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "",
		"Gjøa":                               "Gjøa",
		"\ufeffGjøa":                         "Gjøa",
		"\xff\xfeG\x00\xf8\x00=\xd8\xa2\xde": "Gø🚢",
		"\xfe\xff\x00G\x00\xf8":              "Gø",
		"\xff\xfeG":                          "\xff\xfeG",
	} {
		if got := string(Decode([]byte(text))); got != want {
			t.Errorf("Decode(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestReaderAgreesWithDecode(t *testing.T) {
	for _, text := range []string{"", "a", "\ufeffGjøa", "\xff\xfe", "\xfe\xff\x00G\x00\xf8", "\xff\xfe=\xd8G\x00\xa2\xde=\xd8",
		"\xff\xfe" + strings.Repeat("G\x00=\xd8\xa2\xde", 3000)} {
		r, err := NewReader(iotest.HalfReader(strings.NewReader(text)))
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if want := string(Decode([]byte(text))); err != nil || string(got) != want {
			t.Errorf("%.20q is read as %.20q (%v), want %.20q", text, got, err, want)
		}
	}
}

func TestReadObject(t *testing.T) {
	long := strings.Repeat("x", objectHeadBytes)
	for name, tt := range map[string]struct {
		text    string
		size    int64 // pads the file, unless it is zero
		refusal string
	}{
		"a small mistake":    {text: "[oops"},
		"a large object":     {text: "\ufeff\n" + `{"tape":"` + long + `"}`},
		"one that just fits": {text: `{"a":"` + long[len(`{"a":""}`):] + "\"}\n"},
		"text":               {text: long + long, refusal: "JSON object"},
		"an array":           {text: `["` + long + `"]`, refusal: "JSON object"},
		"many objects":       {text: strings.Repeat("{}\n", objectHeadBytes), refusal: "JSON object"},
		"a huge object":      {text: `{"a":"` + long, size: objectBytesMax + 1, refusal: "larger than"},
	} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(file, max(tt.size, int64(len(tt.text)))); err != nil {
			t.Fatal(err)
		}

		got, err := ReadObject(file)
		if tt.refusal == "" && (err != nil || string(got) != strings.TrimPrefix(tt.text, "\ufeff")) {
			t.Errorf("%s: %d of %d bytes, %v", name, len(got), len(tt.text), err)
		}
		if tt.refusal != "" && (err == nil || !strings.Contains(err.Error(), tt.refusal)) {
			t.Errorf("%s: %v, want %q", name, err, tt.refusal)
		}
	}
}

func TestDecodeAgreesWithPackageUTF16(t *testing.T) {
	const high, low = 0xd83d, 0xde00
	for _, units := range [][]uint16{{}, {'a', 0xe9, 0x8239, 0xfffd}, {high, low, 'a'}, {high}, {high, 'a'}, {low, high, high, low}} {
		text := []byte{0xff, 0xfe}
		for _, u := range units {
			text = binary.LittleEndian.AppendUint16(text, u)
		}
		if got, want := string(Decode(text)), string(utf16.Decode(units)); got != want {
			t.Errorf("%x is %q, want %q", units, got, want)
		}
	}
}
