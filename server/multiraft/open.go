package multiraft

import (
	"errors"
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/internal/host/journal"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
)

// This file opens the directory of a host that starts.

// open locks the directory, and reads what is in it.
func (h *Host) open() (err error) {
	if _, err := h.dir.ReadIdentity(); err != nil { // a refusal must not leave a journal behind
		return err
	}
	h.journal, err = journal.Open(h.dir.JournalPath(), h.config.Logger)
	if err != nil {
		return err
	}
	h.dir.Pin()
	if err = h.readDirectory(); err != nil {
		return errors.Join(err, h.journal.Close())
	}
	return nil
}

// openIdentity reads the identity, and completes it. The caller has read the records.
func (h *Host) openIdentity() (err error) {
	h.identity, err = h.dir.ReadIdentity()
	if err != nil {
		return err
	}
	h.moved.Store(h.identity.Moved)

	// Copies of a directory without replicas, such as a machine image, are different hosts. A fenced replica may
	// still be needed for the proof of a removal.
	holds := len(h.Groups()) > 0 || len(h.eraser.alarms()) > 0
	if h.identity.ID != 0 && (h.identity.Address == h.address || holds) {
		return nil
	}
	existed := h.identity.Format != 0
	h.isNew = true
	h.identity = records.Identity{ID: rand.Uint64() | 1, Address: h.address}
	err = h.dir.WriteIdentity(h.identity)
	if err != nil && existed { // a full disk must not prevent an upgrade
		h.config.Logger.Warn("cannot record the directory's ID", "error", err)
		return nil
	}
	return err
}

// readDirectory finds the groups. The caller holds the directory's lock. An error in one group's files stays with that
// group.
func (h *Host) readDirectory() error {
	if err := h.catalog.Open(); err != nil {
		return err
	}
	names, err := h.dir.List()
	if err != nil {
		return err
	}

	// All records come first, so that it is the copy of a directory that is refused, and not the original.
	for _, name := range names {
		g := group{name: name, starting: true}
		_ = h.table.readRecord(&g)
		_ = h.eraser.undoRestore(&g) // the reconciler tries again
	}
	h.eraser.listTrash()
	if err := h.openIdentity(); err != nil {
		return err
	}
	for _, name := range names {
		g := h.table.group(name)
		g.starting = true
		if !g.HasReplica() {
			_ = h.intake.adopt(&g)
		}
		h.catalog.Observe(g.describe(), h.identity.ID)
		h.catalog.NoteHosts(g.Hosts...)
	}

	h.intake.separateCopies()
	return nil
}
