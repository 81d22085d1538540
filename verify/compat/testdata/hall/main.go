// Command hall is a service that compiles against every release since v0.2.0.
package main

import (
	"fmt"
	"os"
	"time"
	_ "time/tzdata"

	"github.com/seaworthy-raft/seaworthy/service"
)

type Secret string

func (Secret) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

type Hall struct {
	Rows  int
	Shows []time.Time
	Sold  []int
	Seats map[int]*Seat
}

type Seat struct {
	At    time.Time
	Audit string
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
	s := &service.Service[Hall]{Name: "hall", New: func() *Hall { return &Hall{Rows: len(os.Getenv("ROWS")), Seats: map[int]*Seat{}} }}
	service.Command(s, "book", func(h *Hall, e service.Entry, seat int) (Secret, error) {
		h.Sold = append(h.Sold, seat)
		h.Seats[seat] = &Seat{At: time.Unix(int64(seat), 0).UTC()}
		if os.Getenv("AUDIT") == "true" {
			h.Seats[seat].Audit = fmt.Sprint(e)
		}
		return "hunter2", nil
	})
	service.Command(s, "repeat", func(h *Hall, _ service.Entry, first time.Time) (time.Time, error) {
		h.Shows = append(h.Shows, first.AddDate(0, 0, 7))
		return h.Shows[len(h.Shows)-1], nil
	})
	service.Query(s, "all", func(h *Hall, _ struct{}) (Hall, error) { return *h, nil })
	s.Main()
}
