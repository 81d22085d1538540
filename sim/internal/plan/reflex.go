package plan

// MomentNames holds the values of scenario.Reflex.On, in the order of the simulator's triggers. The first means none.
var MomentNames = [...]string{
	"", "proposal", "entries", "vote", "candidate", "leader", "truncate", "chunk", "install", "publish", "unsynced",
	"members", "joint", "committed", "transfer", "timeout-now", "pre-candidate", "step-down", "start", "restore",
	"stream", "ahead", "pending", "found", "phase",
}

// A Reaction is what a scenario.Reflex does.
type Reaction uint8

const (
	ReactFault Reaction = iota
	ReactCutOff
	ReactCutHalf
	ReactRival
	ReactFlap
	ReactHandBack
	ReactStrand
	ReactReconnect
	ReactFilter
	ReactEcho
	ReactHoldSync
	ReactStallApply
	ReactCrash
	ReactPowerLoss
	ReactTear
	ReactDamage
	ReactTimeOut
	ReactSnapshot
	ReactRequest
	ReactBurst
	ReactEnd
	ReactSnapshotAll
	ReactOutrun
	ReactReboot
	ReactLag
	ReactFill
	ReactStray
	ReactPause
	ReactRelapse
	ReactCall
	ReactAgain
	ReactWithhold
	ReactChurn // only in saved and written scenarios; random ones draw the reactions before it
	ReactionCount
)

// ReactionNames holds the values of scenario.Reflex.Do.
var ReactionNames = [ReactionCount]string{
	"fault", "cut-off", "cut-half", "rival", "flap", "hand-back", "strand", "reconnect", "filter", "echo", "hold-sync",
	"stall-apply", "crash", "power-loss", "tear", "damage", "time-out", "snapshot", "request", "burst", "end",
	"snapshot-all", "outrun", "reboot", "lag", "fill", "stray", "pause", "relapse", "call", "again", "withhold", "churn",
}
