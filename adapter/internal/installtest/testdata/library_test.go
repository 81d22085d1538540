package user

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

func TestStore(t *testing.T) { simtest.Seeds(t, simtest.Config{Seeds: 2}) }
