package servicetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

const updateVariable = "SEAWORTHY_UPDATE_SCHEMA"

// Schema compares the types of a service's state and of its commands' arguments with a golden file, such as
// "testdata/schema.json", which you commit. It fails if they differ, also after an update of a dependency whose private
// fields are in the state.
//
// With SEAWORTHY_UPDATE_SCHEMA=1 in the environment, Schema writes the file. It still fails, and names the field, for a
// change that would lose or alter some values. A replica refuses such a build only if it finds one of them. If you
// know that there is none, or the recorded build was never deployed, delete the file.
func Schema[S any](t testing.TB, s *service.Service[S], file string) {
	t.Helper()
	definition := definitionOf(t, s)
	for _, warning := range definition.Warnings() {
		t.Log("warning:", warning)
	}

	risks, err := checkSchema(definition.Schema(), file, os.Getenv(updateVariable) == "1")
	if len(risks) > 0 {
		t.Log("check these changes:\n" + strings.Join(risks, "\n"))
	}
	if err != nil {
		t.Error(err)
	}
}

func checkSchema(build *schema.Schema, file string, update bool) (risks []string, err error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err == nil {
		golden, err := schema.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if golden.ID() == build.ID() {
			return nil, nil
		}
		changes := schema.Compare(golden, build)
		risks = changes.Risks
		if err := changes.Err(); err != nil {
			return risks, fmt.Errorf("this build does not fit the data of the one that %s describes:\n%w", file, err)
		}
	}

	if !update {
		return risks, fmt.Errorf("%s does not describe this build; to record it, run the test with %s=1", file, updateVariable)
	}
	text, _ = json.MarshalIndent(build, "", "  ") // it has only plain values
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return risks, err
	}
	return risks, os.WriteFile(file, append(text, '\n'), 0o666)
}
