package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// This file measures goodput with a slow leader: the writes that succeed within their deadline, against those offered.

const (
	// A command takes healthyCost, and slowCost at the replica that leads first. Both are sleeps.
	healthyCost = 2 * time.Millisecond
	slowCost    = 20 * time.Millisecond

	goodputDeadline = 2 * time.Second
	// goodputSettling is the time that a cluster has to react, and goodputLength the time that counts.
	goodputSettling = 12 * time.Second
	goodputLength   = 5 * time.Second
)

// offeredRates are in writes per second. They span the capacities of the slow replica and of a healthy one.
var offeredRates = []int{25, 100, 200, 400, 700, 1000}

// measureGoodput measures each contestant at each rate, prints the results, and draws them into a file.
func measureGoodput(ctx context.Context, file string) error {
	libraries := []contestant{seaworthy, dragonboatTan, hashicorp}
	served := make([][]float64, len(libraries))
	for _, rate := range offeredRates {
		for i, c := range libraries {
			goodput, err := goodputAt(ctx, c, rate)
			if err != nil {
				return fmt.Errorf("%s at %d writes per second: %w", c.name, rate, err)
			}
			served[i] = append(served[i], goodput)
			fmt.Printf("%-16s serves %3.0f of %4d writes per second\n", c.name, goodput, rate)
		}
	}
	return os.WriteFile(file, []byte(goodputPicture(libraries, served)), 0o644)
}

// goodputAt starts a cluster, and returns how many writes per second it serves in time.
func goodputAt(ctx context.Context, c contestant, rate int) (_ float64, err error) {
	j := job{setup: setup{Shape: smallCommands}, Contestant: c.name}
	j.Dir, err = os.MkdirTemp("", "clusters")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(j.Dir)
	j.Endpoints, err = j.Network.endpoints(ctx, founders)
	if err != nil {
		return 0, err
	}

	var costs [founders]atomic.Int64
	cluster, err := startCluster(ctx, &j, func(p place) (member, error) {
		p.Shape.cost = &costs[p.ID-1]
		return c.start(p)
	})
	if err != nil {
		return 0, err
	}
	for i := range costs {
		costs[i].Store(int64(healthyCost))
	}
	costs[slices.Index(cluster.members, cluster.leader)].Store(int64(slowCost))

	var calls sync.WaitGroup
	served := cluster.offer(ctx, rate, &calls)
	for i := range costs {
		costs[i].Store(0) // a backlog of minutes would delay the end
	}
	calls.Wait()
	return float64(served) / goodputLength.Seconds(), errors.Join(ctx.Err(), cluster.close())
}

// offer starts writes at a rate, each at the replica that leads then, and returns how many have succeeded in time during the
// measurement. Some may still be in progress.
func (c *cluster) offer(ctx context.Context, rate int, calls *sync.WaitGroup) int64 {
	var served atomic.Int64
	began := time.Now()
	leader := c.leader
	for n := uint64(0); ctx.Err() == nil && time.Since(began) < goodputSettling+goodputLength; n++ {
		ctxtime.Sleep(ctx, time.Until(began.Add(time.Duration(n)*time.Second/time.Duration(rate))))
		if i := slices.IndexFunc(c.members, member.leads); i >= 0 {
			leader = c.members[i]
		}

		at := leader.(replica)
		calls.Go(func() {
			call, cancel := context.WithTimeout(ctx, goodputDeadline)
			defer cancel()
			err := at.write(call, c.shape.command(n))
			measured := time.Since(began) - goodputSettling
			if err == nil && call.Err() == nil && 0 <= measured && measured < goodputLength {
				served.Add(1)
			}
		})
	}
	return served.Load()
}

// goodputPicture draws the results as SVG.
func goodputPicture(libraries []contestant, served [][]float64) string {
	const (
		left, right, top, bottom = 70.0, 720.0, 60.0, 360.0
		step                     = 100.0
	)
	offeredMax := float64(slices.Max(offeredRates))
	servedMax := float64(time.Second / healthyCost)
	x := func(rate float64) float64 { return left + (right-left)*rate/offeredMax }
	y := func(rate float64) float64 { return bottom - (bottom-top)*rate/servedMax }

	var b strings.Builder
	line := func(format string, arguments ...any) { fmt.Fprintf(&b, format+"\n", arguments...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 450" width="760" height="450" role="img" ` +
		`font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`)
	line(`<title>Goodput against offered load, with a slow leader</title>`)
	line(`<rect width="760" height="450" rx="6" fill="#fff"/>`)
	line(`<text x="70" y="26" font-size="15" font-weight="bold">Three replicas, of which the first leader is slow</text>`)
	line(`<text x="70" y="46">A command takes %v at that replica, and %v at the others. Higher is better.</text>`, slowCost, healthyCost)
	for rate := 0.0; rate <= offeredMax; rate += step {
		line(`<path d="M%.0f %.0fV%.0f" stroke="#e6e8eb"/>`, x(rate), bottom, top)
		line(`<text x="%.0f" y="380" text-anchor="middle">%g</text>`, x(rate), rate)
	}
	for rate := 0.0; rate <= servedMax; rate += step {
		line(`<path d="M%.0f %.0fH%.0f" stroke="#e6e8eb"/>`, left, y(rate), right)
		line(`<text x="62" y="%.0f" text-anchor="end">%g</text>`, y(rate)+4, rate)
	}
	line(`<text x="395" y="405" text-anchor="middle">writes offered per second</text>`)
	line(`<text transform="translate(22 210) rotate(-90)" text-anchor="middle">writes per second that succeed within %v</text>`,
		goodputDeadline)

	legend := 70
	for i, c := range libraries {
		var points []string
		for k, rate := range offeredRates {
			points = append(points, fmt.Sprintf("%.0f,%.0f", x(float64(rate)), y(served[i][k])))
		}
		line(`<g fill="none" %s><polyline points="%s"/><path d="M%d 430h30"/></g>`, strokes[c.name], strings.Join(points, " "), legend)
		line(`<text x="%d" y="434">%s</text>`, legend+35, html.EscapeString(c.name))
		legend += 50 + 7*len(c.name)
	}
	line(`</svg>`)
	return b.String()
}
