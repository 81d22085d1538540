package daemon

import (
	"context"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// reloadable lists the settings that take effect without a restart.
var reloadable = map[string]bool{"log-level": true, "election-ticks": true, "heartbeat-ticks": true,
	"token-file": true, "tls-cert": true, "tls-key": true, "tls-ca": true}

// reload reads the environment, the configuration file and the secrets again, and applies the reloadable settings.
// Secrets and settings fail independently: a mistake in one must not keep a withdrawn token valid.
func (o *startOptions) reload(ctx context.Context, cmd *cobra.Command, p *Process, logger *slog.Logger) error {
	next, fresh, err := o.program.reread(cmd)
	if err != nil {
		return errors.Join(err, p.setup.Secrets.Reload(p.setup.Secrets.Files()))
	}
	secretsErr := p.setup.Secrets.Reload(next.secretFiles())
	_, err = next.config()
	level, levelErr := next.level()
	if err = errors.Join(err, levelErr); err == nil {
		err = o.changeTicks(ctx, p, next.electionTicks, next.heartbeatTicks)
	}
	if err != nil {
		return errors.Join(err, secretsErr)
	}
	o.logLevel.Set(level)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		now := fresh.Flags().Lookup(f.Name) // fresh has no --help
		if now != nil && !reloadable[f.Name] && now.Value.String() != f.Value.String() {
			logger.Warn("this setting has changed, and takes effect after a restart", "setting", f.Name)
		}
	})
	if secretsErr == nil {
		logger.Info("settings read again", "log-level", level, "election-ticks", next.electionTicks,
			"heartbeat-ticks", next.heartbeatTicks)
	}
	return secretsErr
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
	return next, fresh, errors.Join(append(failed, p.loadSettings(fresh))...)
}

// changeTicks gives the replica new timeouts. It cannot know that its peers have them too, so it keeps honoring those
// of its start, which all replicas share. The core holds only one change at a time (core.Settings), so an earlier one
// is withdrawn first.
func (o *startOptions) changeTicks(ctx context.Context, p *Process, election, heartbeat uint32) error {
	s, err := p.Replica.Settings(ctx)
	if err != nil || s.ElectionTicks == election && s.HeartbeatTicks == heartbeat {
		return err
	}
	s.ElectionTicks, s.HeartbeatTicks = o.electionTicks, o.heartbeatTicks
	if err := p.Replica.Configure(ctx, s); err != nil {
		return err
	}
	s.ElectionTicks, s.HeartbeatTicks = election, heartbeat
	return p.Replica.Configure(ctx, s)
}
