package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

// The steps, as SixSteps describes them.
const (
	stepInsert = iota + 1
	stepSee
	stepRemove
	stepUpdateStale
	stepInsertAgain
	stepUpdateABA
)

// The two schedules of a case. The steps of one stage are sent concurrently through two nodes, and
// a stage starts when the previous one is decided.
var (
	oneByOne = [][]int{{stepInsert}, {stepSee}, {stepRemove}, {stepUpdateStale}, {stepInsertAgain}, {stepUpdateABA}}
	racing   = [][]int{{stepInsert}, {stepSee}, {stepRemove, stepUpdateStale}, {stepInsertAgain, stepUpdateABA}}
)

// SixSteps tests that stale updates are rejected. It runs this scenario for many users at once:
//  1. Node A inserts a user.
//  2. Node B reads it.
//  3. Node A removes it.
//  4. Node B updates it, which must be rejected.
//  5. Node A inserts it again.
//  6. Node B updates it if it is unmodified since step 2, which must be rejected.
//
// In half of the cases, steps 3 and 4 run concurrently, and so do 5 and 6. An update may then
// succeed if its revision precedes the removal's. Create one with NewSixSteps.
type SixSteps struct {
	nodes []string
	mu    struct {
		sync.Mutex
		// ready holds the steps that wait for a client, by node.
		ready map[string][]history.Request
		// open holds the active cases, by item.
		open map[string]*userCase
		made int
	}
}

// userCase is the progress of one user's six steps.
type userCase struct {
	item string
	// owner is the node that inserts and removes, and other the node that reads and updates.
	owner, other string
	// stages are the remaining stages. pending counts the undecided steps of the current one.
	stages  [][]int
	pending int
	// inserted is the revision of the insert, and seen the user's revision when the other node read
	// it.
	inserted, seen uint64
}

// NewSixSteps returns the workload for the given nodes, of which there must be at least two.
func NewSixSteps(nodes []string) *SixSteps {
	w := &SixSteps{nodes: nodes}
	w.mu.ready = map[string][]history.Request{}
	w.mu.open = map[string]*userCase{}
	return w
}

func (w *SixSteps) Name() string { return "six-steps" }

// Needs returns the codes of steps 4 and 6.
func (w *SixSteps) Needs() []string { return []string{history.NotFound, history.Conflict} }

// Next returns a step that waits for this node, or starts a case that the node owns.
func (w *SixSteps) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.ready[node]) == 0 {
		w.beginLocked(random, node)
	}
	request := w.mu.ready[node][0]
	w.mu.ready[node] = w.mu.ready[node][1:]
	return request
}

func (w *SixSteps) beginLocked(random *rand.Rand, owner string) {
	w.mu.made++
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(node string) bool { return node == owner })
	c := &userCase{
		item:   fmt.Sprintf("users/u%d", w.mu.made),
		owner:  owner,
		other:  others[random.IntN(len(others))],
		stages: oneByOne,
	}
	if random.IntN(2) == 0 {
		c.stages = racing
	}
	w.mu.open[c.item] = c
	w.nextStageLocked(c)
}

// nextStageLocked queues the steps of the next stage, or ends the case.
func (w *SixSteps) nextStageLocked(c *userCase) {
	if len(c.stages) == 0 {
		delete(w.mu.open, c.item)
		return
	}
	stage := c.stages[0]
	c.stages, c.pending = c.stages[1:], len(stage)
	for _, step := range stage {
		request := c.request(step)
		request.Workload = w.Name()
		w.mu.ready[request.Node] = append(w.mu.ready[request.Node], request)
	}
}

// request returns the operation of a step.
func (c *userCase) request(step int) history.Request {
	r := history.Request{Step: step, Item: c.item, Node: c.owner}
	switch step {
	case stepInsert, stepInsertAgain:
		r.Function, r.Field = history.Insert, userField
	case stepSee:
		r.Function, r.Node, r.AtLeast = history.Get, c.other, c.inserted
	case stepRemove:
		r.Function = history.Remove
	case stepUpdateStale:
		r.Function, r.Node, r.Field = history.Update, c.other, userField
	case stepUpdateABA:
		r.Function, r.Node, r.Field, r.IfMatch = history.Update, c.other, userField, c.seen
	}
	return r
}

// userField is the key under a user that stores the number. A user is an object, so that removals
// and conditions apply to a subtree.
const userField = "write"

// Run performs the step and advances its case.
func (w *SixSteps) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, ok := w.mu.open[request.Item]; ok {
		w.learnLocked(c, request, kind, answer)
	}
	return kind, answer
}

// learnLocked advances a case. It retries a step that was not decided. An unknown outcome ends the
// case, because its later steps would prove little.
func (w *SixSteps) learnLocked(c *userCase, request history.Request, kind history.Kind, answer history.Answer) {
	switch {
	case kind == history.Info:
		delete(w.mu.open, c.item)
		return
	case kind == history.Fail && !answer.Decided():
		request.Number = 0
		w.mu.ready[request.Node] = append(w.mu.ready[request.Node], request)
		return
	case request.Step == stepInsert:
		c.inserted = answer.Revision
	case request.Step == stepSee:
		c.seen = answer.Modified
	}
	if c.pending--; c.pending == 0 {
		w.nextStageLocked(c)
	}
}

// Check reports stale updates that were accepted.
func (w *SixSteps) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return append(checker.StaleUpdates(calls), checker.Items(calls, dumps)...)
}
