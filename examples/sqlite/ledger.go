package main

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/service"
)

const schema = `
CREATE TABLE IF NOT EXISTS accounts (name TEXT PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance >= 0)) STRICT;
CREATE TABLE IF NOT EXISTS transfers (id INTEGER PRIMARY KEY, payer TEXT NOT NULL, payee TEXT NOT NULL,
	amount INTEGER NOT NULL, receipt BLOB) STRICT;`

// Ledger is a set of accounts, with every transfer that was ever made between them.
type Ledger struct{ *database }

func openLedger(dir string) (*Ledger, error) {
	d, err := openDatabase(filepath.Join(dir, "ledger.db"), schema)
	if err != nil {
		return nil, err
	}
	return &Ledger{d}, nil
}

// Payment moves Amount to the account To, which is created if necessary. A deposit has neither From nor a Receipt.
type Payment struct {
	From    string `json:"from,omitempty"`
	To      string `json:"to"`
	Amount  int64  `json:"amount"`
	Receipt []byte `json:"receipt,omitempty"`
}

// amountMax keeps sums from overflowing, which SQLite would report as an error, and so halt the replica.
const amountMax = 1_000_000_000

// Reasons why the ledger rejects a call.
var (
	ErrAmount   = fmt.Errorf("the amount must be from 1 to %d", amountMax)
	ErrFunds    = errors.New("insufficient funds")
	ErrNotFound = errors.New("no such transfer")
)

// deposit returns the new balance.
func (l *Ledger) deposit(_ service.Entry, p Payment) (int64, error) {
	if p.Amount < 1 || p.Amount > amountMax {
		return 0, ErrAmount
	}
	if p.From != "" || len(p.Receipt) > 0 {
		return 0, errors.New("a deposit has no payer and no receipt; use transfer")
	}
	return l.credit(p.To, p.Amount), nil
}

// transfer returns the ID of the transfer.
func (l *Ledger) transfer(e service.Entry, p Payment) (uint64, error) {
	if p.Amount < 1 || p.Amount > amountMax {
		return 0, ErrAmount
	}
	if funds, _ := l.balance(p.From); funds < p.Amount {
		return 0, ErrFunds
	}
	l.credit(p.From, -p.Amount)
	l.credit(p.To, p.Amount)
	l.exec("INSERT INTO transfers VALUES (?, ?, ?, ?, ?)", e.Index, p.From, p.To, p.Amount, p.Receipt)
	l.digest += hashRow(fmt.Sprintf("transfer %d %q %q %d", e.Index, p.From, p.To, p.Amount), p.Receipt)
	return e.Index, nil
}

func (l *Ledger) credit(account string, amount int64) (balance int64) {
	hash := func() uint64 { return hashRow(fmt.Sprintf("account %q %d", account, balance), nil) }
	if l.scan("SELECT balance FROM accounts WHERE name = ?", []any{account}, &balance) {
		l.digest -= hash()
	}
	balance += amount
	l.exec("INSERT INTO accounts VALUES (?1, ?2) ON CONFLICT DO UPDATE SET balance = ?2", account, balance)
	l.digest += hash()
	return balance
}

func (l *Ledger) balance(account string) (balance int64, _ error) {
	l.scan("SELECT balance FROM accounts WHERE name = ?", []any{account}, &balance)
	return balance, nil
}

func (l *Ledger) receipt(id int64) (receipt []byte, _ error) {
	if !l.scan("SELECT receipt FROM transfers WHERE id = ?", []any{id}, &receipt) {
		return nil, ErrNotFound
	}
	return receipt, nil
}

// Totals are sums over the whole ledger.
type Totals struct {
	Balances     int64 `json:"balances"`
	Transfers    int64 `json:"transfers"`
	Transferred  int64 `json:"transferred"`
	ReceiptBytes int64 `json:"receipt_bytes"`
}

// audit reads every row, and commands wait meanwhile.
func (l *Ledger) audit(struct{}) (t Totals, _ error) {
	l.scan("SELECT ifnull(sum(balance), 0) FROM accounts", nil, &t.Balances)
	l.scan("SELECT count(*), ifnull(sum(amount), 0), ifnull(sum(length(receipt)), 0) FROM transfers", nil,
		&t.Transfers, &t.Transferred, &t.ReceiptBytes)
	return t, nil
}
