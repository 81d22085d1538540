package kvapi

import (
	"bytes"
	"encoding/json"
)

// BackupLength returns the length of the backup that begins with start, which must include its first line. It reports
// false if that is not the header of a backup. Every format has the two fields that it reads.
func BackupLength(start []byte) (length int64, ok bool) {
	var head struct {
		Format int   `json:"seaworthy_backup"`
		Size   int64 `json:"size"`
	}
	line, _, found := bytes.Cut(start, []byte("\n"))
	if !found || json.Unmarshal(line, &head) != nil || head.Format == 0 {
		return 0, false
	}
	return int64(len(line)) + 1 + head.Size, true
}
