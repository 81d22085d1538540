package plan

// RequestTypes lists the types of the API whose fields a hunt should set, each as its package's directory, a dot and its
// name. A hunt's summary names the exported fields that no run has set.
var RequestTypes = []string{
	"client.Config",
	"client.LockOptions",
	"client.ReadOptions",
	"client.WatchOptions",
	"core.Change",
	"core.Limits",
	"core.Settings",
	"core/confchange.Operation",
	"kv.Command",
	"kv.Condition",
	"kv.TxnWrite",
	"kvserver.Options",
	"server.Config",
	"server.Tuning",
	"server/multiraft.Config",
	"wal.Options",
}

// UsedText returns what the timeline of a run contains if the run has used a part of the API, such as "kv.Command.TTL".
func UsedText(name string) string { return " +" + name + ";" }

// LoweredText is like UsedText, for a limit that a run has lowered.
func (l Limit) LoweredText() string { return " -" + l.Name + ";" }
