package service_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/service"
)

// The time zone is part of the program, so that commands give the same results on every host.
func init() { time.Local = time.FixedZone("UTC", 0) }

type Bank struct {
	Balances map[string]int64
}

func NewBank() *Bank { return &Bank{Balances: map[string]int64{"mint": 1_000_000}} }

type Payment struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
}

var ErrFunds = errors.New("insufficient funds")

// Pay returns the payer's new balance.
func (b *Bank) Pay(_ service.Entry, p Payment) (int64, error) {
	if p.Amount <= 0 {
		return 0, errors.New("the amount must be positive")
	}
	if b.Balances[p.From] < p.Amount {
		return 0, fmt.Errorf("%w: %s has %d", ErrFunds, p.From, b.Balances[p.From])
	}
	b.Balances[p.From] -= p.Amount
	b.Balances[p.To] += p.Amount
	return b.Balances[p.From], nil
}

func (b *Bank) Balance(account string) (int64, error) { return b.Balances[account], nil }

var (
	Service = &service.Service[Bank]{Name: "bank", New: NewBank}
	Pay     = service.Command(Service, "pay", (*Bank).Pay)
	Balance = service.Query(Service, "balance", (*Bank).Balance)
)

// A program needs nothing but its service.
func Example() {
	Service.Main()
}

// This example runs a cluster of one replica inside another program, and calls it.
func ExampleService_Run() {
	dir, err := os.MkdirTemp("", "bank")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	peers, clients := unusedAddress(), unusedAddress()
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		Service.Run(ctx, []string{"start", "--id", "1", "--dir", dir, "--member", "1=" + peers + "," + clients}, io.Discard, io.Discard)
	})

	c, err := service.NewClient(client.Config{Addresses: []string{clients}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fmt.Println(Pay.Call(ctx, c, Payment{From: "mint", To: "ada", Amount: 5}))
	fmt.Println(Pay.Call(ctx, c, Payment{From: "ada", To: "bob", Amount: 7}))
	fmt.Println(Balance.Call(ctx, c, "ada"))
	// Output:
	// 999995 <nil>
	// 0 insufficient funds: ada has 5
	// 5 <nil>
}

func unusedAddress() string {
	address, err := loopback.Free()
	if err != nil {
		log.Fatal(err)
	}
	return address
}

func ExampleOp_Call() {
	c, err := service.NewClient(client.Config{Addresses: []string{"127.0.0.1:8001", "127.0.0.1:8002", "127.0.0.1:8003"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	left, err := Pay.Call(ctx, c, Payment{From: "mint", To: "ada", Amount: 5})
	switch {
	case err == nil:
		fmt.Println("paid exactly once, which leaves", left)
	case errors.Is(err, service.ErrUnknown):
		fmt.Println("perhaps paid, but not twice")
	case errors.Is(err, ErrFunds):
		fmt.Println("rejected:", err)
	default:
		fmt.Println("not paid:", err)
	}
}

func ExampleNewClient_tls() {
	ca, err1 := os.ReadFile("secrets/ca.crt")
	token, err2 := os.ReadFile("secrets/token")
	roots := x509.NewCertPool()
	if err := errors.Join(err1, err2); err != nil || !roots.AppendCertsFromPEM(ca) {
		log.Fatal("cannot read the CA and the token: ", err)
	}
	c, err := service.NewClient(client.Config{
		Addresses: []string{"127.0.0.1:8001", "127.0.0.1:8002", "127.0.0.1:8003"},
		TLS:       &tls.Config{RootCAs: roots},
		Token:     string(token),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}

var (
	flags    = flag.NewFlagSet("bank", flag.ContinueOnError)
	readOnly = flags.Bool("read-only", false, "refuse payments at this replica")
)

func setup(r *service.Replica) error {
	refused := prometheus.NewCounter(prometheus.CounterOpts{Name: "bank_refused_total", Help: "Payments refused."})
	r.Use(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if *readOnly && (q.URL.Path == "/v1/call/pay" || q.URL.Path == "/redis/grant") {
				refused.Inc()
				http.Error(w, "this replica is read-only", http.StatusForbidden)
				return
			}
			next.ServeHTTP(w, q)
		})
	})
	r.Handle("GET /accounts/{name}", http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		balance, err := Balance.Call(q.Context(), r.Client(), q.PathValue("name"))
		if err != nil {
			service.WriteError(w, err)
			return
		}
		fmt.Fprintln(w, balance)
	}))
	r.HandleRedis("grant", func(ctx context.Context, args []string) (any, error) {
		if len(args) != 2 {
			return nil, errors.New("want GRANT account amount")
		}
		amount, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil {
			return nil, err
		}
		return Pay.Call(ctx, r.Client(), Payment{From: "mint", To: args[0], Amount: amount})
	})
	return r.Metrics().Register(refused)
}

func ExampleReplica() {
	Service.Setup, Service.Flags = setup, flags
	Service.Main()
}
