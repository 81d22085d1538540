// Command agenda is a service whose answers depend on the zones of the times in its arguments. record.sh runs it.
package main

import (
	"os"
	"time"
	_ "time/tzdata"

	"github.com/seaworthy-raft/seaworthy/service"
)

type Agenda struct {
	Meetings []time.Time
	// Guests is keyed by the arguments as they arrive, so a key is found only if its zone has the same address.
	Guests map[time.Time]int
}

// ZONE stands for the line with which a program sets its time zone. Without it, the zone comes from the host.
func init() {
	if name := os.Getenv("ZONE"); name != "" {
		zone, err := time.LoadLocation(name)
		if err != nil {
			panic(err)
		}
		time.Local = zone
	}
}

func main() {
	s := &service.Service[Agenda]{Name: "agenda", New: func() *Agenda { return &Agenda{Guests: map[time.Time]int{}} }}
	service.Command(s, "invite", func(a *Agenda, _ service.Entry, at time.Time) (int, error) {
		a.Meetings = append(a.Meetings, at)
		a.Guests[at]++
		return a.Guests[at], nil
	})
	service.Command(s, "postpone", func(a *Agenda, _ service.Entry, days int) ([]time.Time, error) {
		for i, at := range a.Meetings {
			a.Meetings[i] = at.AddDate(0, 0, days)
		}
		return a.Meetings, nil
	})
	service.Query(s, "meetings", func(a *Agenda, _ struct{}) ([]time.Time, error) { return a.Meetings, nil })
	service.Query(s, "guests", func(a *Agenda, at time.Time) (int, error) { return a.Guests[at], nil })
	s.Main()
}
