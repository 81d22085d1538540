package multiraft

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

// This file validates the arguments of calls and requests.

func checkName(name string) error {
	if !records.IsName(name) {
		return fmt.Errorf("%w: %.80q is no name for a group: use up to 64 lowercase letters, digits, - and _, begin "+
			"with a letter or a digit, and avoid the device names of Windows", ErrInvalid, name)
	}
	return nil
}

func checkID[T HostID | core.ClusterID](id T) error {
	if id == 0 {
		return fmt.Errorf("%w: the ID is zero; Status shows the IDs of hosts and groups", ErrInvalid)
	}
	return nil
}

// checkAddress validates the address of a host. Unless tcp is set, it need not be HOST:PORT.
func checkAddress(a string, tcp bool) error {
	if err := addrs.Check(a, tcp); err != nil {
		return fmt.Errorf("%w: a host's address: %w", ErrInvalid, err)
	}
	return nil
}

func (env *environment) checkAddresses(hosts ...string) (err error) {
	for _, host := range hosts {
		err = errors.Join(err, checkAddress(host, env.dialsTCP))
	}
	return err
}

func (env *environment) checkFounders(founders []core.Member) error {
	for _, m := range founders {
		if err := checkAddress(m.Address, env.dialsTCP); err != nil {
			return err
		}
	}
	err := founded(founders).Check()
	if len(founders) == 0 {
		err = confchange.ErrNoVoters
	} else if err == nil {
		err = membercheck.Founders(founders, env.dialsTCP)
	}
	if err != nil {
		return fmt.Errorf("%w: the hosts of a group: %w", ErrInvalid, err)
	}
	return nil
}
