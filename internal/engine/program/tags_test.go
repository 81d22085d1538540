package program

import (
	"strings"
	"testing"
)

func TestTheCommandThatRepeatsASeedHasTheBuildTags(t *testing.T) {
	test := Test{Package: "example.com/p", Name: "TestP", tags: "slow"}
	if command := test.RunCommand(7); !strings.HasSuffix(command, "--seed 7 --tags slow") {
		t.Errorf("the command is %s", command)
	}
}
