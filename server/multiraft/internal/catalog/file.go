package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// A stored catalog is one JSON object, with a line for each entry:
//
//	{"format":1,"checksum":CRC-32 of the text of the facts,"facts":{"groups":[...],"hosts":[...],"directories":[...]}}
//
// Without the checksum, one wrong digit would spread to all hosts.
const format = 1

// Encode returns the content of the catalog's file, and the version that it holds.
func (c *Catalog) Encode() (text []byte, version uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()

	facts := appendEntries([]byte(`{"groups":[`), c.groups)
	facts = appendEntries(append(facts, `],"hosts":[`...), c.hosts)
	facts = appendEntries(append(facts, `],"directories":[`...), c.directories)
	facts = append(facts, "]}"...)
	text = fmt.Appendf(nil, `{"format":%d,"checksum":%d,"facts":%s}`+"\n", format, crc32.ChecksumIEEE(facts), facts)
	return text, c.version
}

func appendEntries[K comparable, T Group | Host | Directory](text []byte, entries map[K]entry[T]) []byte {
	for i, e := range slices.SortedFunc(slices.Values(changesAfter(entries, 0, nil)), byVersion) {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(text, '\n'), e.text...)
	}
	return text
}

// Decode returns the facts in the content of a file.
func Decode(text []byte) (Facts, error) {
	var file struct {
		Format   int             `json:"format"`
		Checksum uint32          `json:"checksum"`
		Facts    json.RawMessage `json:"facts"`
	}
	if err := json.Unmarshal(text, &file); err != nil {
		return Facts{}, err
	}
	if file.Format != format {
		return Facts{}, fmt.Errorf("unknown format %d", file.Format)
	}
	if file.Checksum != crc32.ChecksumIEEE(file.Facts) {
		return Facts{}, errors.New("checksum mismatch")
	}

	var f Facts
	err := json.Unmarshal(file.Facts, &f)
	return f, err
}
