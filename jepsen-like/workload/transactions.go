package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/history"
)

const (
	// hotLists is the number of lists in use. They are replaced after listAppends appends in total.
	hotLists    = 6
	listAppends = 300
	// microOperations limits the operations of a transaction.
	microOperations = 5
)

// Lists runs transactions that append to a few lists and read them. Create one with NewLists.
type Lists struct {
	mu struct {
		sync.Mutex
		// appends counts the elements so far, which makes each unique.
		appends int
	}
}

// NewLists returns the workload.
func NewLists() *Lists { return new(Lists) }

func (w *Lists) Name() string { return "lists" }

// Needs returns the code for a transaction whose reads are stale.
func (w *Lists) Needs() []string { return []string{history.Conflict} }

// Next returns a transaction with at least one append, or a linearizable read of all lists.
func (w *Lists) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	parent := fmt.Sprintf("lists%d", 1+w.mu.appends/listAppends)
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: parent}
	readsInTen := []int{0, 10, 5, 5}[random.IntN(4)]
	if readsInTen == 10 {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	count := 1 + random.IntN(microOperations)
	always := random.IntN(count)
	for i := range count {
		clause := history.Clause{Function: history.Get, Item: fmt.Sprintf("%s/k%d", parent, random.IntN(hotLists))}
		if i == always || random.IntN(10) >= readsInTen {
			w.mu.appends++
			clause.Function, clause.Value = history.Append, json.RawMessage(strconv.Itoa(w.mu.appends))
		}
		request.Then = append(request.Then, clause)
	}
	return request
}

// Run performs the transaction optimistically. It reads the lists locally first, and sends the
// appends on the condition that the lists it read are unchanged. The results contain what the reads
// saw.
func (w *Lists) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	transaction := request
	transaction.Then = appends(request.Then)
	if len(transaction.Then) == len(request.Then) {
		return client.Do(ctx, request)
	}
	kind, seen := client.Do(ctx, history.Request{
		Workload: w.Name(), Function: history.Get, Node: request.Node, Item: request.Item,
	})
	if kind != history.OK {
		return history.Fail, seen
	}
	lists := checker.ListsOf(request.Item, seen.Whole)
	transaction.If = conditions(request.Then, lists, seen.Revision)
	kind, answer := client.Do(ctx, transaction)
	if kind == history.OK {
		answer.Results = results(request.Then, lists)
	}
	return kind, answer
}

// appends returns the clauses that append.
func appends(then []history.Clause) []history.Clause {
	return slices.DeleteFunc(slices.Clone(then), func(c history.Clause) bool { return c.Function != history.Append })
}

// conditions requires each list that is read to be unchanged since revision.
func conditions(then []history.Clause, lists map[string][]int, revision uint64) []history.Clause {
	var list []history.Clause
	for _, clause := range then {
		if clause.Function != history.Get {
			continue
		}
		condition := history.Clause{Function: history.Missing, Item: clause.Item}
		if _, found := lists[clause.Item]; found {
			condition.Function, condition.Since = history.Unmodified, revision
		}
		list = append(list, condition)
	}
	return list
}

// results returns the result of each clause. A read sees the list with the transaction's own
// earlier appends, and an append returns null.
func results(then []history.Clause, lists map[string][]int) []json.RawMessage {
	var all []json.RawMessage
	for _, clause := range then {
		if clause.Function == history.Append {
			lists[clause.Item] = append(lists[clause.Item], checker.ElementOf(clause))
			all = append(all, json.RawMessage("null"))
			continue
		}
		all = append(all, checker.ListJSON(lists[clause.Item]))
	}
	return all
}

// Check reports transactions that are not strictly serializable.
func (w *Lists) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Lists(calls, dumps)
}

const (
	// counters is small, so that all clients contend.
	counters = 3
	// One increment in shortTimeoutEvery has the timeout shortTimeout. Its outcome is often unknown
	// although it is applied.
	shortTimeoutEvery = 5
	shortTimeout      = time.Millisecond
	// One increment in keyedEvery has an idempotency key.
	keyedEvery = 3
	// countsInTen is how many of ten operations are reads.
	countsInTen = 2
	// maxLookups limits the queued outcome lookups. Further outcomes stay unknown.
	maxLookups = 100
)

// Counters increments a few counters. It repeats the increments that have an idempotency key, and looks
// up the unknown outcomes of the others. Create one with NewCounters.
type Counters struct {
	repeater repeater
	mu       struct {
		sync.Mutex
		// open are the queued lookups of indeterminate increments.
		open []history.Request
	}
}

// NewCounters returns the workload.
func NewCounters() *Counters { return new(Counters) }

func (w *Counters) Name() string { return "counters" }

// Needs returns the code of an increment whose outcome can be looked up.
func (w *Counters) Needs() []string { return []string{history.OutcomeUnknown} }

// Next returns a queued lookup if there is one, and otherwise a read or an increment.
func (w *Counters) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.open) > 0 {
		request := w.mu.open[0]
		w.mu.open = w.mu.open[1:]
		request.Node = node
		return request
	}
	request := history.Request{Workload: w.Name(), Node: node, Item: fmt.Sprintf("counters/c%d", 1+random.IntN(counters))}
	if random.IntN(10) < countsInTen {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	request.Function = history.Transact
	request.Then = []history.Clause{{Function: history.Add, Item: request.Item, Value: json.RawMessage("1")}}
	if random.IntN(shortTimeoutEvery) == 0 {
		request.Timeout = shortTimeout
	}
	request.Keyed = random.IntN(keyedEvery) == 0
	return request
}

// Run performs the operation. It retries a failed lookup, unless the cluster no longer knows the
// write.
func (w *Counters) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := w.repeater.do(ctx, client, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.mu.open) >= maxLookups:
	case kind == history.Info && answer.WriteID != "":
		w.mu.open = append(w.mu.open, history.Request{Workload: w.Name(), Function: history.Outcome, Item: request.Item, Write: answer.WriteID, Of: request.Number})
	case request.Function == history.Outcome && kind == history.Fail && answer.Code != history.GivenUp && answer.Code != history.OutcomeUnknown:
		w.mu.open = append(w.mu.open, request)
	}
	return kind, answer
}

// Check reports increments that were lost or applied twice.
func (w *Counters) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Counters(calls, dumps)
}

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
	w.mu.Lock()
	defer w.mu.Unlock()
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: bankItem}
	switch {
	case !w.mu.open:
		request.If = []history.Clause{{Function: history.Missing, Item: bankItem}}
		request.Then = []history.Clause{{Function: history.Set, Item: bankItem, Value: opening()}}
	case random.IntN(10) < readsOfBankInTen:
		request.Function, request.Linearizable = history.Get, random.IntN(2) == 0
	default:
		from := random.IntN(accounts)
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

const (
	onCallItem = "oncall"
	// doctors is small, so that the last two often leave at the same time.
	doctors = 3
	// readsOfOnCallInTen is how many of ten operations read who is on call.
	readsOfOnCallInTen = 3
)

// OnCall tests for write skew. A doctor goes off call only if another one stays, which is a
// condition on items that other clients are changing. Create one with NewOnCall.
type OnCall struct {
	// drawn counts the writes. Each stores its count, so that it changes the tree.
	drawn atomic.Int64
}

// NewOnCall returns the workload.
func NewOnCall() *OnCall { return new(OnCall) }

func (w *OnCall) Name() string { return "on-call" }

// Needs returns the code for the last doctor's attempt to leave.
func (w *OnCall) Needs() []string { return []string{history.Conflict} }

// Next returns a write that puts a doctor on or off call, or a read of all doctors.
func (w *OnCall) Next(random *rand.Rand, node string) history.Request {
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: onCallItem}
	doctor, leaves := fmt.Sprint("d", random.IntN(doctors)), random.IntN(3) > 0
	if random.IntN(10) < readsOfOnCallInTen {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	if leaves {
		others := count(map[string]any{"$key": map[string]string{"!=": doctor}, "on": true})
		request.If = []history.Clause{{Function: history.Matches, Item: onCallItem, Query: others, Result: jsonOf(1)}}
	}
	value := jsonOf(map[string]any{"on": !leaves, "by": w.drawn.Add(1)})
	request.Then = []history.Clause{{Function: history.Set, Item: onCallItem + "/" + doctor, Value: value}}
	return request
}

// Run performs the operation.
func (w *OnCall) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	return client.Do(ctx, request)
}

// Check reports reads in which no doctor was on call.
func (w *OnCall) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.OnCall(onCallItem, calls, dumps)
}
