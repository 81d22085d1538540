package plan

// operatorRequest is a kind of request of the operator.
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
	OpShuffle // any number of members, any operation
	OpUpdate
	OpInvalid // an invalid change, which has to be refused
	OpTransfer
	OpCampaign
	OpResign
	OpCount
	OpBarrier = OpCount // only for a drill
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

// What the operator asks for with the features members (M) and transfer (G).
var (
	MemberRequests = [...]Request{OpAddVoter, OpAddLearner, OpPromote, OpDemote, OpRemove, OpRemoveLeader,
		OpReplace, OpShuffle, OpUpdate, OpInvalid}
	TransferRequests = [...]Request{OpTransfer, OpCampaign, OpResign}
)
