package nemesis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// divergenceAlarm matches the log line of a replica that has found the members' states to differ.
var divergenceAlarm = regexp.MustCompile(`level=ERROR.*(diverged|states differ).*`)

// checkAlarms returns an error if any replica has ever raised the divergence alarm. It reads the logs, because metrics
// do not outlive a process.
func (c *Cluster) checkAlarms() error {
	for i := range c.replicas {
		id := c.ID(i)
		log, err := os.ReadFile(filepath.Join(outputDir(c.dir, id), "log"))
		if err != nil && !os.IsNotExist(err) {
			return err
		}
		if line := divergenceAlarm.Find(log); line != nil {
			return fmt.Errorf("replica %d has raised the divergence alarm: %q", id, line)
		}
	}
	return nil
}
