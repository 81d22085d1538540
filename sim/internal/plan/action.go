package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// An Action is what a scenario.Step does.
type Action uint8

const (
	ActCut Action = iota
	ActCutOut
	ActCutIn
	ActConnect
	ActCrash
	ActPowerLoss
	ActStart
	ActPause
	ActResume
	ActDiskSlow
	ActDiskStall
	ActDiskFail
	ActApplySlow
	ActApplyStall
	ActClockRate
	ActClockJump
	actAddVoter
	actAddLearner
	actPromote
	actDemote
	actRemove
	ActTransfer
	ActCampaign
	ActResign
	ActionCount
)

// ActionNames are the actions as a scenario.Step names them. scenario.Actions documents each one.
var ActionNames = [ActionCount]string{
	ActCut:     "cut",
	ActCutOut:  "cut-out",
	ActCutIn:   "cut-in",
	ActConnect: "connect",

	ActCrash:     "crash",
	ActPowerLoss: "power-loss",
	ActStart:     "start",
	ActPause:     "pause",
	ActResume:    "resume",

	ActDiskSlow:   "disk-slow",
	ActDiskStall:  "disk-stall",
	ActDiskFail:   "disk-fail",
	ActApplySlow:  "apply-slow",
	ActApplyStall: "apply-stall",

	ActClockRate:  "clock-rate",
	ActClockJump:  "clock-jump",
	actAddVoter:   "add-voter",
	actAddLearner: "add-learner",
	actPromote:    "promote",
	actDemote:     "demote",
	actRemove:     "remove",
	ActTransfer:   "transfer",
	ActCampaign:   "campaign",
	ActResign:     "resign",
}

func (a Action) String() string { return ActionNames[a] }

func ActionNamed(name string) (Action, error) {
	if i := slices.Index(ActionNames[:], name); i >= 0 {
		return Action(i), nil
	}
	return 0, fmt.Errorf("do is %q, want one of %s", name, strings.Join(ActionNames[:], " "))
}

// UndoneBy maps an action to the one that ends it, or to ActionCount if there is none.
var UndoneBy = func() (u [ActionCount]Action) {
	for a := range u {
		u[a] = ActionCount
	}
	u[ActCut], u[ActCutOut], u[ActCutIn] = ActConnect, ActConnect, ActConnect
	u[ActCrash], u[ActPowerLoss], u[ActPause] = ActStart, ActStart, ActResume
	u[ActClockRate] = ActClockRate
	return u
}()

// OperationOf maps an action to the membership operation that it requests, or to zero.
var OperationOf = [ActionCount]confchange.OperationKind{
	actAddVoter: confchange.AddVoter, actAddLearner: confchange.AddLearner, actPromote: confchange.Promote,
	actDemote: confchange.Demote, actRemove: confchange.Remove,
}

// The names by which a step selects replicas other than by ID.
const (
	WhoLeader    = "leader"
	WhoFollowers = "followers"
	WhoAll       = "all"
)
