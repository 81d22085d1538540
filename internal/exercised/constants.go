package exercised

// Constants lists the main capacities and thresholds that are compiled into core, replica and wal. The simulator links
// those packages as they are, so none of its runs lowers one. It must not be modified.
var Constants = []string{
	"core.LimitBytesMax",
	"core.indexMax",
	"core.pageMax",
	"core.snapshotIndexMax",
	"core.termLeapMax",
	"core.termMax",
	"core.timeMax",
	"replica.arenaKeepBytes",
	"replica.heldMax",
	"replica.repliesBytes",
	"wal.blockBytesMax",
	"wal.changesMax",
	"wal.compressMin",
	"wal.expansionMax",
	"wal.fetchLandmarksMax",
	"wal.fileBytesMax",
	"wal.firstSegmentBytes",
	"wal.gatherMax",
	"wal.landmarkBytes",
	"wal.leanBytes",
	"wal.repairBlocksMax",
	"wal.sparePieceBytes",
	"wal.verifyLoadBytes",
}
