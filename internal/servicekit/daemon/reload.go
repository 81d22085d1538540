package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/server"
)

// reload reads the environment, the configuration file and the secrets again, and applies the reloadable settings.
// Secrets and settings fail independently: a mistake in one must not keep a withdrawn token valid.
func (o *startOptions) reload(ctx context.Context, cmd *cobra.Command, p *Process, logger *slog.Logger) error {
	if err := checkRereadable(o.configFile); err != nil {
		return errors.Join(err, p.setup.Secrets.Reload(p.setup.Secrets.Files()))
	}
	next, fresh, err := o.program.reread(cmd)
	if err != nil {
		return errors.Join(err, p.setup.Secrets.Reload(p.setup.Secrets.Files()))
	}
	secretsErr := p.setup.Secrets.Reload(next.files)
	if err := checkRereadable(next.memberFile); err != nil {
		return errors.Join(err, secretsErr)
	}

	c, err := next.config()
	level, levelErr := next.level()
	if err = errors.Join(next.locate(err), next.locate(levelErr)); err == nil {
		err = o.apply(ctx, p, &c)
	}
	if err != nil {
		return errors.Join(err, secretsErr)
	}
	o.logLevel.Set(level)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		now := fresh.Flags().Lookup(f.Name) // fresh has no --help
		if now != nil && !has(f, reloads) && now.Value.String() != f.Value.String() {
			logger.Warn("this setting has changed, and takes effect after a restart", "setting", f.Name)
		}
	})
	if secretsErr == nil {
		logger.Info("settings read again", "log-level", level, "election-ticks", c.ElectionTicks,
			"heartbeat-ticks", c.HeartbeatTicks)
	}
	return secretsErr
}

// checkRereadable refuses a file such as a pipe. A second read would block, or find it empty and so bring back the defaults.
func checkRereadable(name string) error {
	info, err := os.Stat(name)
	if err != nil || info.Mode().IsRegular() || name == os.DevNull {
		return nil // the read reports a file that is missing
	}
	return fmt.Errorf("%s is not a regular file, so it cannot be read again; restart the replica to change its settings", name)
}

// reread returns the settings that the same command line would have now.
func (p *Program) reread(cmd *cobra.Command) (*startOptions, *cobra.Command, error) {
	next := &startOptions{program: p}
	fresh := next.command()
	var failed []error
	cmd.Flags().Visit(func(f *pflag.Flag) { // command-line flags still take precedence
		values := []string{f.Value.String()}
		if list, isList := f.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		for _, v := range values {
			failed = append(failed, fresh.Flags().Set(f.Name, v))
		}
	})
	return next, fresh, errors.Join(append(failed, next.loadSettings(fresh.Flags()))...)
}

// apply gives the replica the reloadable part of c. It cannot know that its peers have the new timeouts too, so it keeps
// honoring those of its start, which all replicas share. The core holds only one change of them at a time
// (core.Settings), so an earlier one is withdrawn first.
func (o *startOptions) apply(ctx context.Context, p *Process, c *server.Config) error {
	if p.frontend.Limit != nil {
		p.frontend.Limit(c)
	}
	s, err := p.Replica.Settings(ctx)
	if err == nil && (s.ElectionTicks != c.ElectionTicks || s.HeartbeatTicks != c.HeartbeatTicks) {
		s.ElectionTicks, s.HeartbeatTicks = o.base.ElectionTicks, o.base.HeartbeatTicks
		err = p.Replica.Configure(ctx, s)
	}
	s.ElectionTicks, s.HeartbeatTicks, s.Limits = c.ElectionTicks, c.HeartbeatTicks, c.Limits
	if err == nil {
		err = p.Replica.Configure(ctx, s)
	}
	if err != nil {
		return err
	}
	return p.Replica.Tune(c.Tuning())
}
