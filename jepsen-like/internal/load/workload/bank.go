package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	bankItem = "bank"
	// deposit is each account's opening balance. It is low, so that some transfers are rejected.
	accounts = 8
	deposit  = 20
	// readsOfBankInTen is how many of ten operations read all accounts.
	readsOfBankInTen = 4
)

// Bank transfers money between accounts if the balance allows it. Create one with NewBank.
type Bank struct {
	mu struct {
		sync.Mutex
		// open is set once the accounts exist.
		open bool
	}
}

// NewBank returns the workload.
func NewBank() *Bank { return new(Bank) }

func (w *Bank) Name() string { return "bank" }

// Needs returns the code for a transfer that exceeds the balance.
func (w *Bank) Needs() []string { return []string{history.Conflict} }

// Next returns a transfer or a read of all accounts, or the write that creates the accounts.
func (w *Bank) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Bank) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: bankItem}
	switch {
	case !w.mu.open:
		request.If = []history.Clause{{Function: history.Missing, Item: bankItem}}
		request.Then = []history.Clause{{Function: history.Set, Item: bankItem, Value: opening()}}
	case subset.Choose(random, "read", readsOfBankInTen, 10-readsOfBankInTen) == 0:
		request.Function, request.Linearizable = history.Get, subset.Pick(random, "linearizable", 2) == 0
	default:
		from := subset.Pick(random, "account", accounts)
		to := (from + 1 + random.IntN(accounts-1)) % accounts
		request.If, request.Then = transfer(from, to, 1+random.IntN(deposit))
	}
	return request
}

func account(number int) string { return fmt.Sprint("a", number) }

// opening returns the initial value of all accounts.
func opening() json.RawMessage {
	all := map[string]map[string]int{}
	for i := range accounts {
		all[account(i)] = map[string]int{"balance": deposit}
	}
	return jsonOf(all)
}

// transfer returns a transaction that moves an amount if the balance covers it.
func transfer(from, to, amount int) (conditions, operations []history.Clause) {
	balance := func(number int) string { return fmt.Sprintf("%s/%s/balance", bankItem, account(number)) }
	enough := count(map[string]any{"$key": account(from), "balance": map[string]int{">=": amount}})
	return []history.Clause{{Function: history.Matches, Item: bankItem, Query: enough, Result: jsonOf(1)}},
		[]history.Clause{
			{Function: history.Add, Item: balance(from), Value: jsonOf(-amount)},
			{Function: history.Add, Item: balance(to), Value: jsonOf(amount)},
		}
}

// count returns a query whose result is 1 if some child matches where, and otherwise 0.
func count(where map[string]any) json.RawMessage {
	return jsonOf(map[string]any{"_": "$count", "where": where, "limit": 1})
}

// jsonOf returns the JSON of v, and panics if it has none.
func jsonOf(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic("workload: cannot encode a value as JSON: " + err.Error())
	}
	return text
}

// Run performs the operation and records when the accounts exist.
func (w *Bank) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	if kind == history.OK || answer.Code == history.Exists {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.open = true
	}
	return kind, answer
}

// Check reports reads with a wrong total or an overdrawn account.
func (w *Bank) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Bank(bankItem, accounts*deposit, calls, dumps)
}
