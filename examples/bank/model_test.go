package main

import (
	"fmt"
	"maps"
)

// model specifies the bank. Its state is a map from names to balances.
type model struct{}

func (model) Init() any { return map[string]int{"ada": 1000} }

func (model) Step(state any, input, output []byte) (next any, ok bool, err error) {
	balances := maps.Clone(state.(map[string]int)) // the checker returns to earlier states
	var from, to, want string
	var amount int
	fields, _ := fmt.Sscanf(string(input), "%s pays %s %d", &from, &to, &amount)
	switch {
	case fields == 1: // a query
		want = fmt.Sprint(balances[from])
	case amount > balances[from]:
		want = "refused"
	default:
		balances[from] -= amount
		balances[to] += amount
		want = "paid"
	}
	return balances, output == nil || string(output) == want, nil
}
