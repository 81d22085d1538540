package multiraft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file connects a host to its copy of the catalog. gossip.go exchanges that with the other hosts.

// openCatalog reads the stored copy. A damaged one is set aside: the replicas and the other hosts fill a new one.
func (h *Host) openCatalog() error {
	path := filepath.Join(h.config.Dir, catalogName)
	text, err := h.system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	facts, err := catalog.Decode(text)
	if err != nil {
		aside := fmt.Sprintf("%s.damaged-%d", path, time.Now().Unix())
		h.config.Logger.Warn("the catalog cannot be read, and is rebuilt from the other hosts", "kept", aside, "error", err)
		return h.system.Rename(path, aside)
	}
	h.catalog.Merge(facts)
	h.catalogSaved = h.catalog.Version()
	return nil
}

// saveCatalog makes the catalog durable.
func (h *Host) saveCatalog() error {
	h.catalogSaving <- struct{}{}
	defer func() { <-h.catalogSaving }()
	if h.catalog.Version() == h.catalogSaved {
		return nil
	}

	if err := h.pin.Check(); err != nil {
		return err
	}
	text, version := h.catalog.Encode()
	if err := h.system.ReplaceFile(filepath.Join(h.config.Dir, catalogName), text); err != nil {
		return err
	}
	h.catalogSaved = version
	return nil
}

// saveInterval is the least time between two writes of the catalog.
const saveInterval = 250 * time.Millisecond

// keepCatalog saves the catalog after its changes, until the host is closed. No call waits for that: what a call
// promises is in the groups' records.
func (h *Host) keepCatalog() {
	for pause := saveInterval; h.unsaved.wait(h.context, time.Hour); sleep(h.context, pause) {
		err := h.saveCatalog()
		if err == nil {
			pause = saveInterval
			continue
		}
		h.config.Logger.Error("cannot save the catalog", "error", err)
		pause = min(2*pause, backoffMax)
		h.unsaved.raise()
	}
}

// learn merges facts into the catalog, and acts on those that are new. It drops invalid ones, and does not block.
func (h *Host) learn(f catalog.Facts) {
	if f.IsZero() {
		return
	}
	changed := h.catalog.Merge(validFacts(f))
	if changed.IsZero() {
		return
	}

	for _, g := range changed.Groups {
		h.enforce(h.group(g.Name))
	}
	for _, host := range changed.Hosts {
		if host.MovedTo != "" {
			h.followMove(host)
		}
	}
	h.unsaved.raise()
	h.unsent.raise()
}

func validFacts(f catalog.Facts) (valid catalog.Facts) {
	invalid := func(i catalog.Incarnation) bool {
		return i.Cluster == 0 || i.Fate > catalog.Ended || len(i.Committed.Voters) > 0 && i.Committed.Check() != nil
	}
	for _, g := range f.Groups {
		if checkName(g.Name) == nil && !slices.ContainsFunc(g.Incarnations, invalid) {
			valid.Groups = append(valid.Groups, g)
		}
	}
	for _, host := range f.Hosts {
		if checkAddress(host.Address, false) == nil && (host.MovedTo == "" || checkAddress(host.MovedTo, false) == nil) {
			valid.Hosts = append(valid.Hosts, host)
		}
	}
	return valid
}

// note adds facts about the incarnations of one name.
func (h *Host) note(name string, incarnations ...catalog.Incarnation) {
	h.learn(catalog.Facts{Groups: []catalog.Group{{Name: name, Incarnations: incarnations}}})
}

// observe adds what a replica on this or another host shows. Only a running replica proves that its incarnation exists,
// because its start has checked the record against the data.
func (h *Host) observe(d description) {
	var all []catalog.Incarnation
	for _, cluster := range d.Removed {
		all = append(all, catalog.Incarnation{Cluster: cluster, Fate: catalog.Ending})
	}
	if d.Runs {
		i := catalog.Incarnation{Cluster: d.Cluster, Origin: d.Origin, Elected: d.Term > 0, Committed: d.Committed}
		if d.ID <= core.ReplicaID(len(d.Founders)) {
			i.Started = rules.FounderBit(d.ID)
		}
		all = append(all, i)
	}
	h.note(d.Name, all...)
}

// observeRescue adds the recovery that a replica has made while it started, or follows.
func (h *Host) observeRescue(g *group) {
	if at := g.run.seat.Replica.RecoveryIndex(); at != 0 {
		h.note(g.name, catalog.Incarnation{Cluster: g.Cluster, Origin: g.Origin, Rescued: at})
	}
}

// factsOf returns what the catalog has on some names.
func (h *Host) factsOf(names ...string) (f catalog.Facts) {
	for _, name := range names {
		if g := h.catalog.Group(name); len(g.Incarnations) > 0 {
			f.Groups = append(f.Groups, g)
		}
	}
	return f
}

// noteHosts adds hosts to the catalog, unless it has them.
func (h *Host) noteHosts(addresses ...string) {
	var f catalog.Facts
	for _, address := range addresses {
		f.Hosts = append(f.Hosts, catalog.Host{Address: peerOf(address)})
	}
	h.learn(f)
}

// updateHost changes what the catalog says about a host.
func (h *Host) updateHost(address string, change func(*catalog.Host)) {
	host := h.catalog.Host(peerOf(address))
	change(&host)
	host.Version = max(host.Version+1, time.Now().UnixMicro())
	h.learn(catalog.Facts{Hosts: []catalog.Host{host}})
}
