package multiraft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

// servingMax is the number of other hosts' requests that a host executes at once.
const servingMax = 128

// handler executes the requests of all hosts, including this one.
type handler struct {
	*environment
	table  *table
	eraser *eraser
	intake *intake
	mover  *mover
}

func (h *handler) execute(ctx context.Context, r *exchange.Request) (a exchange.Answer, err error) {
	a = exchange.Answer{Address: h.config.Address, Process: h.process, Directory: h.identity.ID, Moved: h.moved.Load(),
		Uptime: time.Since(h.epoch)}
	h.catalog.Learn(r.Facts)
	if r.Kind == exchange.List {
		err = h.executeList(r, &a)
		return a, err
	}
	if err := h.checkRequest(r); err != nil {
		return a, err
	}

	switch r.Kind {
	case exchange.Check:
		err = h.intake.check(ctx, r)
		a.Heard = map[string]uint64{}
		for address, c := range h.peers.Contacts() {
			if addrs.Has(r.Hosts, address) {
				a.Heard[address] = c.Directory
			}
		}
	case exchange.Create:
		err = h.table.exclusively(ctx, r.Group, func(g group) error { return h.intake.create(g, r) })
	case exchange.Remove:
		err = h.eraser.remove(ctx, r)
	case exchange.Retire:
		if g := h.table.group(r.Group); g.Cluster == r.Cluster {
			h.catalog.Note(r.Group, catalog.Incarnation{Cluster: r.Cluster, Origin: g.Origin, Elected: true,
				Committed: r.Committed})
			err = h.table.exclusively(ctx, r.Group, func(g group) error { return h.eraser.eraseIfObsolete(&g) })
		}
	case exchange.Move:
		err = h.mover.advanceMove(ctx, r)
	default:
		err = fmt.Errorf("%w: the build at %s knows no request %.40q; upgrade it", ErrInvalid, a.Address, r.Kind)
	}

	if g := h.table.group(r.Group); g.State != "" {
		a.Groups = []exchange.Description{g.describeWithVoters()}
		if p := g.Predecessor; r.Kind == exchange.Remove && p.Cluster == r.Cluster {
			a.Groups = append(a.Groups, exchange.Description{Name: g.name, State: records.Removed, Cluster: p.Cluster,
				ID: p.ID, Voters: p.Voters, Stale: p.Stale})
		}
	}
	a.Facts = h.catalog.FactsOf(r.Group)
	return a, err
}

func (h *handler) executeList(r *exchange.Request, a *exchange.Answer) error {
	if r.Since != nil {
		var version uint64
		if r.Since.Process == h.process {
			version = r.Since.Version
		}
		a.Page = h.catalog.Since(version, exchange.PageBytes)
		return nil
	}
	if r.Reserve != nil && (r.Reserve.Directory == 0 || r.Reserve.Directory == h.identity.ID) {
		if err := h.intake.reservations.Apply(*r.Reserve); err != nil {
			return err
		}
	}

	// A replica that arrives now is either still expected, or already listed.
	a.Draining, a.Expects = h.intake.reservations.State()
	a.Groups, a.Hosts = h.table.list(r.Groups)
	a.Hosts = addrs.Union(a.Hosts, h.catalog.Holders())
	a.Facts = h.catalog.FactsOf(r.Groups...)
	return nil
}

// checkRequest validates what a request would have this host store or dial.
func (h *handler) checkRequest(r *exchange.Request) error {
	err := checkName(r.Group)
	if r.Cluster == 0 || (r.Kind == exchange.Create && r.ID == 0) || len(r.Hosts) > exchange.SurveyMax {
		err = errors.Join(err, fmt.Errorf("%w: it lacks a cluster or an ID, or lists too many hosts", ErrInvalid))
	}
	for _, host := range slices.Concat(r.Hosts, r.Voters.Hosts()) {
		err = errors.Join(err, checkAddress(host, false))
	}
	if err != nil || len(r.Founding) == 0 {
		return err
	}
	if err := h.checkFounders(r.Founding); err != nil {
		return err
	}
	own := core.Member{ID: r.ID, Address: h.config.Address}
	if g := h.table.group(r.Group); r.Kind == exchange.Check && g.State == "" && !slices.Contains(r.Founding, own) {
		return fmt.Errorf("%w: give each host as in its Config.Address, which at one of them is %q",
			ErrInvalid, own.Address)
	}
	return nil
}
