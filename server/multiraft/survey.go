package multiraft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// reply is the outcome of a call.
type reply struct {
	host string
	answer
	err error
}

// callAll executes a request at several hosts at once.
func (h *Host) callAll(ctx context.Context, hosts []string, request func(i int) *request) []reply {
	replies := make([]reply, len(hosts))
	var calls sync.WaitGroup
	for i, host := range hosts {
		calls.Go(func() {
			a, err := h.call(ctx, host, request(i))
			replies[i] = reply{peerOf(host), a, err}
		})
	}
	calls.Wait()
	return replies
}

// survey asks this host, the given ones, all that hold replicas and all others that are up, about the named groups or about
// all. Afterwards the catalog has what each host that has answered knew.
func (h *Host) survey(ctx context.Context, names, hosts []string) (replies []reply) {
	hosts = slices.Concat([]string{h.address}, hosts, h.catalog.Holders())
	asked := map[string]bool{}
	for ctx.Err() == nil {
		contacts := h.contacts()
		for _, host := range h.otherHosts() {
			if contacts[host].silentSince.IsZero() {
				hosts = append(hosts, host)
			}
		}

		var next []*reply
		for _, address := range hosts {
			if host := peerOf(address); !asked[host] && len(asked) < surveyMax && checkAddress(host, h.dialsTCP) == nil {
				asked[host] = true
				next = append(next, &reply{host: host})
			}
		}
		if len(next) == 0 {
			break
		}

		each(next, surveyMax, func(r *reply) { r.answer, r.err = h.ask(ctx, r.host, names) })
		hosts = nil
		for _, r := range next {
			replies = append(replies, *r)
			hosts = append(hosts, r.Hosts...)
		}
	}
	h.contests.sight(h.catalog, replies)
	return replies
}

// ask is one host's part of a survey.
func (h *Host) ask(ctx context.Context, host string, names []string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	a, err := h.call(ctx, host, &request{Kind: requestList, Groups: names})
	if err != nil || host == h.address {
		return a, err
	}
	return a, h.exchangeWith(ctx, host)
}

// replyOf returns a host's reply, which is an error if it was not asked.
func replyOf(replies []reply, host string) reply {
	for _, r := range replies {
		if r.host == peerOf(host) {
			return r
		}
	}
	return reply{host: peerOf(host), err: fmt.Errorf("no answer from host %s", peerOf(host))}
}

func hostsOf(replies []reply) (hosts []string) {
	for _, r := range replies {
		hosts = append(hosts, r.host)
	}
	return hosts
}

// answered returns the hosts whose replies have no error.
func answered(replies []reply) []string {
	return hostsOf(slices.DeleteFunc(slices.Clone(replies), func(r reply) bool { return r.err != nil }))
}

// checkAnswered returns an error unless a majority of the hosts have answered.
func checkAnswered(hosts []string, replies []reply) error {
	silent := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return replyOf(replies, host).err == nil })
	if 2*len(silent) >= len(hosts) {
		return fmt.Errorf("%d of %d hosts do not answer: %q. Start them, or move or restore their groups",
			len(silent), len(hosts), silent)
	}
	return nil
}

// checkMajority returns the first permanent error of the replies, or all errors if they are not a minority.
func checkMajority(replies []reply) error {
	var errs []error
	for _, r := range replies {
		if codeOf(r.err) != "" {
			return r.err
		} else if r.err != nil {
			errs = append(errs, r.err)
		}
	}
	if 2*len(errs) >= len(replies) {
		return errors.Join(errs...)
	}
	return nil
}

// anyGroup reports whether a description in the replies satisfies f.
func anyGroup(replies []reply, f func(description) bool) bool {
	return slices.ContainsFunc(replies, func(r reply) bool { return slices.ContainsFunc(r.Groups, f) })
}

// settleTime is how long the others need to reach a host that has started, possibly with an empty disk.
const settleTime = time.Second

// checkSettled returns an error unless one of the hosts has run for so long that its ignorance of a group means anything.
func checkSettled(hosts []string, replies []reply) error {
	for _, host := range hosts {
		// Nobody tells a v0.3.0 host anything.
		if p := replyOf(replies, host); p.err == nil && (p.Uptime >= settleTime || p.isLegacy()) {
			return nil
		}
	}
	return fmt.Errorf("%q have only just started, and may not have heard of all groups yet", hosts)
}
