package plan

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// variants translates Step.Variant of formats 1 and 2. Each text is a cycle of forms, which the variant indexes. What
// else a variant selected, such as a second machine, the seed now decides.
var variants = map[Kind][]string{
	PowerLoss:   {"at-once within-directory-change"},
	Freeze:      {"process machine"},
	ClockJump:   {"forward backward", "hour hour seconds seconds milliseconds milliseconds"},
	Elections:   {"rotating back-and-forth late-messages reelection"},
	Isolate:     {"inbound outbound both-ways both-ways"},
	LoseAnswers: {"muted torn"},
	Hold:        {"clients-too peers peers"},
	Strangers:   {"bad-bytes bad-bytes bad-bytes crowd"},
	DiskFull:    {"in-place copy-on-write"},
	Descriptors: {"sockets-too files"},
	Overload: {strings.Repeat("disks ", 6) + strings.Repeat("processes ", 6),
		"then-leader-alone in-calm in-calm amid-faults"},
	Restart:          {"shutdown shutdown shutdown resign-first"},
	Transfer:         {"to-member to-member to-member to-anyone"},
	Snapshot:         {"alone then-repair"},
	Reload:           {"tight loose", "limits-only snapshots-too snapshots-too"},
	Backups:          {strings.Repeat("while-idle ", 5) + "under-load", "connected connected connected silenced"},
	SlowSnapshot:     {"few-writes full-log full-log", "interrupted finished"},
	Upgrade:          {"after-trial direct direct", "deferred deferred immediate immediate", "old-member old-joiner"},
	Join:             {"one two", "started-first started-first added-first added-first"},
	Remove:           {"stopped running"},
	Demote:           {"unconditional conditional conditional"},
	Move:             {"all one all-located one", "killed powered-off shut-down"},
	CatchUp:          {"down isolated"},
	Restore:          {"clean with-old-flags with-old-flags"},
	Recover:          {"others-wiped others-gone"},
	RecoverSeveral:   {"two two two two three three three three", "current behind behind behind"},
	Rotate:           {"then-old-certificate complete"},
	IdleLearner:      {"then-join alone"},
	SecondCluster:    {"same-id other-id"},
	WrongFlags:       {"tick id cluster"},
	WrongMembers:     {"address stranger", "killed powered-off shut-down"},
	WrongDirectory:   {"no-log peer-identity foreign-identity peer-log only-state old-identity rollback"},
	CommandAtStopped: {"mistaken refetch refetch detach detach needs-state"},
	BadCredentials:   {"old-token short-token long-token", "withdrawn-ca expired other-host no-certificate no-tls"},
	Corrupt:          {strings.Repeat("damaged diverged diverged diverged ", 2) + "damaged diverged diverged disputed"},
	WrongState:       {"lost earlier earlier peer peer parent restored unrelated unrelated namesake namesake namesake"},
	CreateGroup:      {"failing-founder healthy healthy"},
	RemoveGroup:      {"then-restored for-good"},
	MoveGroup: {"from-live from-dead canceled from-live from-live from-dead " +
		"from-live from-live canceled from-dead from-live from-live"},
	StopGroup:   {"briefly across-restart across-restart then-removed"},
	StallGroup:  {"failing stuck stuck", "in-calm amid-faults"},
	Drain:       {"without-targets dead live dead"},
	LoseDisk:    {"by-drain by-move"},
	LoseJournal: {"deleted damaged"},
}

// namedFormat is the first format that has Step.Form instead of Step.Variant.
const namedFormat = 3

// checkVariant returns an error if a step gives its form in the way of another format.
func (p *Plan) checkVariant(s Step) error {
	if (p.Format >= namedFormat && s.Variant != 0) || (p.Format < namedFormat && s.Form != "") {
		return fmt.Errorf(`a step has a "form" from format %d on, and a "variant" before that`, namedFormat)
	}
	return nil
}

// unnamedLimits are the limits that the tight plans of earlier formats lowered without naming them.
var unnamedLimits = []string{"server.inboxBytes", "server.queueBytes", "server.queuedReadBytes", "kvserver/internal/redisapi.budgetBytes"}

// Migrate converts a valid plan to the current format.
func (p *Plan) Migrate() {
	if p.Short != "" && p.Options.ElectionTicks == 0 {
		p.migrateShort()
	}
	if p.Format >= namedFormat {
		return
	}

	p.Format = Format
	p.Options.ExcessDrift = p.Seed%8 == 1 && p.Groups == 0
	p.Limits = p.refusingLimits()
	maps.DeleteFunc(p.Limits, func(name string, _ int64) bool { return !slices.Contains(unnamedLimits, name) })
	p.NoSockets = p.Seed%4 == 0
	for i, s := range p.Steps {
		var forms []string
		for _, text := range variants[s.Kind] {
			cycle := strings.Fields(text)
			forms = append(forms, cycle[s.Variant%len(cycle)])
		}
		if s.Kind == WrongFlags && p.Options.SnapshotDir && s.Variant%2 == 0 {
			forms[0] = [...]string{"no-snapshot-dir", "other-snapshot-dir"}[s.Variant/2%2]
		}
		p.Steps[i].Form = strings.Join(forms, " ")
		p.Steps[i].Variant = 0
	}
}

// migrateShort spells out what the short plans of earlier builds implied. Those have no options.
func (p *Plan) migrateShort() {
	p.setShort(p.Short)
	for i, s := range p.Steps {
		if s.Kind == Wipe {
			p.Steps[i].Kind = WipeFounder
		}
	}
}

// MarshalJSON leaves out the variants, which the steps of progsim still have.
func (steps Steps) MarshalJSON() ([]byte, error) {
	type named struct {
		Step
		Variant int `json:"variant,omitempty"`
	}
	all := make([]named, len(steps))
	for i, s := range steps {
		all[i] = named{s, s.Variant}
	}
	return json.Marshal(all)
}
