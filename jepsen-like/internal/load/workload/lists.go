package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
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
	return w.nextIn(0, random, node)
}

func (w *Lists) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	parent := fmt.Sprintf("lists%d", 1+w.mu.appends/listAppends)
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: parent}
	readsInTen := []int{0, 10, 5, 5}[subset.Pick(random, "reads", 4)]
	if readsInTen == 10 {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	count := 1 + random.IntN(microOperations)
	always := random.IntN(count)
	for i := range count {
		clause := history.Clause{Function: history.Get, Item: fmt.Sprintf("%s/k%d", parent, subset.Pick(random, "list", hotLists))}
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
