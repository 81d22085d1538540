package service_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/service"
)

type Auction struct {
	Best map[string]Bid // by lot
}

type Bid struct {
	Lot    string    `json:"lot"`
	Amount int64     `json:"amount"`
	ID     string    `json:"id"`
	Placed time.Time `json:"placed"`
}

type Offer struct {
	Lot    string `json:"lot"`
	Amount int64  `json:"amount"`
}

type TooLowError struct {
	Best int64 `json:"best"`
}

func (e *TooLowError) Error() string { return fmt.Sprint("bid more than ", e.Best) }

var ErrNoBid = errors.New("the lot has no bid")

func (a *Auction) Place(e service.Entry, o Offer) (Bid, error) {
	if best := a.Best[o.Lot].Amount; o.Amount <= best {
		return Bid{}, &TooLowError{Best: best}
	}
	bid := Bid{Lot: o.Lot, Amount: o.Amount, ID: fmt.Sprintf("%016x", e.Rand().Uint64()), Placed: e.Date}
	a.Best[o.Lot] = bid
	Bids.Emit(e, bid)
	return bid, nil
}

func (a *Auction) Leading(lot string) (Bid, error) {
	if bid, ok := a.Best[lot]; ok {
		return bid, nil
	}
	return Bid{}, ErrNoBid
}

var (
	House = &service.Service[Auction]{
		Name:   "auction",
		New:    func() *Auction { return &Auction{Best: map[string]Bid{}} },
		Errors: map[string]error{"too_low": &TooLowError{}, "no_bid": ErrNoBid},
	}
	Place   = service.Command(House, "place", (*Auction).Place)
	Leading = service.Query(House, "leading", (*Auction).Leading)
	Bids    = service.Events[Bid](House, "bids")
)

func outbid(ctx context.Context, c *service.Client) (Bid, error) {
	bid, err := Place.Call(ctx, c, Offer{Lot: "vase", Amount: 5})
	if low := new(TooLowError); errors.As(err, &low) {
		bid, err = Place.Call(ctx, c, Offer{Lot: "vase", Amount: low.Best + 1})
	}
	return bid, err
}

func showLeading(ctx context.Context, c *service.Client, show func(Bid)) (err error) {
	var last service.Update[Bid] // the zero value gets the current answer at once
	for {
		if last, err = Leading.Wait(ctx, c, "vase", last); err == nil {
			show(last.Value)
		} else if !errors.Is(err, ErrNoBid) {
			return err
		}
	}
}

func showBids(ctx context.Context, c *service.Client, show func(Bid)) error {
	for {
		now, err := Leading.Wait(ctx, c, "vase", service.Update[Bid]{})
		if err == nil {
			show(now.Value)
		} else if !errors.Is(err, ErrNoBid) {
			return err
		}
		for bids, err := range Bids.Watch(ctx, c, now.Index+1) {
			if err != nil && !errors.Is(err, client.ErrCompacted) {
				return err
			}
			for _, bid := range bids.Value {
				if bid.Lot == "vase" {
					show(bid)
				}
			}
		} // after ErrCompacted, read the state again
	}
}
