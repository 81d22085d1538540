package store

import "github.com/seaworthy-raft/seaworthy/internal/host/node"

// The protocols of the store reach package node through these names.
type (
	Error       = node.Error
	Status      = node.Status
	Member      = node.Member
	Members     = node.Members
	Caller      = node.Caller
	Saved       = node.Saved
	Share       = node.Share
	Budget      = node.Budget
	Upload      = node.Upload
	SecretsFunc = node.SecretsFunc
)

// Constants of package node.
const (
	RequestTime         = node.RequestTime
	SnapshotTime        = node.SnapshotTime
	RetryTime           = node.RetryTime
	RepliesBytesMax     = node.RepliesBytesMax
	UploadsBytesMax     = node.UploadsBytesMax
	LongUploadsBytesMax = node.LongUploadsBytesMax
	Brief               = node.Brief
	ForwardedHeader     = node.ForwardedHeader
	InVainHeader        = node.InVainHeader
	TimeHeader          = node.TimeHeader
)

// Errors and functions of package node.
var (
	Codes           = node.Codes
	ErrReplyBudget  = node.ErrReplyBudget
	ErrUploadBudget = node.ErrUploadBudget
	NewError        = node.NewError
	Busy            = node.Busy
	ErrorOf         = node.ErrorOf
	StatusOf        = node.StatusOf
	WithStatus      = node.WithStatus
	ClusterText     = node.ClusterText
	MembersOf       = node.MembersOf
	ParseMemberID   = node.ParseMemberID
	ParseTarget     = node.ParseTarget
)
