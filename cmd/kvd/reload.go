package main

import (
	"context"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// reloadable lists the settings that take effect without a restart. Certificates are reloaded automatically.
var reloadable = map[string]bool{"log-level": true, "token-file": true, "election-ticks": true, "heartbeat-ticks": true}

// reload reads the environment and the configuration file again, and applies the reloadable settings.
func (o *startOptions) reload(ctx context.Context, cmd *cobra.Command, p *process, logger *slog.Logger) error {
	reread := &startOptions{}
	fresh := reread.command()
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
	if err := errors.Join(append(failed, loadSettings(fresh))...); err != nil {
		return err
	}
	_, err0 := reread.config()
	token, err1 := readToken(reread.token)
	level, err2 := reread.level()
	if err := errors.Join(err0, err1, err2); err != nil {
		return err
	}
	if (token == "") != (*p.token.Load() == "") {
		return errors.New("the token cannot be enabled or disabled without a restart")
	}
	s, err := p.replica.Settings(ctx)
	if err != nil {
		return err
	}
	if s.ElectionTicks != reread.electionTicks || s.HeartbeatTicks != reread.heartbeatTicks {
		// Leases also honor the old ticks until the next start, because peers may not have reloaded yet
		// (core.Settings).
		s.ElectionTicks, s.HeartbeatTicks, s.Everywhere = reread.electionTicks, reread.heartbeatTicks, false
		if err := p.replica.Configure(ctx, s); err != nil {
			return err
		}
	}
	p.token.Store(&token)
	o.logLevel.Set(level)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		next := fresh.Flags().Lookup(f.Name)
		if next == nil || next.Value.String() == f.Value.String() { // fresh has no --help
			return
		}
		if reloadable[f.Name] {
			_ = f.Value.Set(next.Value.String()) // validated above
		} else {
			logger.Warn("this setting has changed, and takes effect after a restart", "setting", f.Name)
		}
	})
	logger.Info("settings read again", "level", level, "election-ticks", s.ElectionTicks, "heartbeat-ticks", s.HeartbeatTicks)
	return nil
}
