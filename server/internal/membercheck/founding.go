package membercheck

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Founding refuses the configuration of a new cluster if the core would refuse it, as for too many voters. The core sees it
// only once it is stored, and then refuses the directory permanently. A replica that joins has no voters.
func Founding(c core.Configuration) error {
	if len(c.Voters) == 0 {
		return nil
	}
	if err := c.Check(); err != nil {
		return fmt.Errorf("server: correct the list of founders: %w", err)
	}
	return nil
}
