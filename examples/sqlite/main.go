// Command sqlite is a replicated ledger in SQLite, and the example of a state with its own disk. It holds more than fits
// in memory, and resumes from its database after a restart. Try it with:
//
//	go run . dev
//
// database.go makes any SQLite schema a service.Durable, and ledger.go has the ledger's own SQL.
package main

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// The time zone is part of the program, so that commands give the same results on every host.
func init() { time.Local = time.FixedZone("UTC", 0) }

var ledger = &service.Service[Ledger]{Name: "ledger", Open: openLedger}

// The operations of the ledger.
var (
	Deposit  = service.Command(ledger, "deposit", (*Ledger).deposit)
	Transfer = service.Command(ledger, "transfer", (*Ledger).transfer)
	Balance  = service.Query(ledger, "balance", (*Ledger).balance)
	Receipt  = service.Query(ledger, "receipt", (*Ledger).receipt)
	Audit    = service.Query(ledger, "audit", (*Ledger).audit)
)

func main() { ledger.Main() }
