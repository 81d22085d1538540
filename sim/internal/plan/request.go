package plan

// A Request is a kind of administrative request.
type Request uint8

const (
	OpNone Request = iota
	OpAddVoter
	OpAddLearner
	OpPromote
	OpDemote
	OpRemove
	OpRemoveLeader
	OpReplace // adds some replicas, and removes as many
	OpShuffle // any operations on any number of members
	OpUpdate
	OpInvalid // an invalid change, which must be refused
	OpTransfer
	OpCampaign
	OpResign
	OpCount
	OpBarrier = OpCount // a read barrier; the operator never draws it
)

var requestNames = [...]string{
	"none", "add-voter", "add-learner", "promote", "demote", "remove", "remove-leader", "replace", "shuffle",
	"update", "wrong", "transfer", "campaign", "resign", "barrier",
}

func (k Request) String() string {
	if int(k) < len(requestNames) {
		return requestNames[k]
	}
	return "unknown"
}

// The requests that belong to the focus features "members" and "transfer".
var (
	MemberRequests = [...]Request{OpAddVoter, OpAddLearner, OpPromote, OpDemote, OpRemove, OpRemoveLeader,
		OpReplace, OpShuffle, OpUpdate, OpInvalid}
	TransferRequests = [...]Request{OpTransfer, OpCampaign, OpResign}
)
