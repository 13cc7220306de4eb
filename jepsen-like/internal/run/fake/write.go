package fake

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
)

// writeLocked decides and applies a write, subject to the cluster's bug.
func (c *Cluster) writeLocked(request history.Request, id string) (int, any, error) {
	deaf := c.bug == Deaf && c.mu.nodes[id].kills > 0
	if deaf || !c.ledLocked() {
		return reject("no_leader", 0)
	}
	var d decided
	var err error
	if d.effect, d.refusal, d.results, err = c.mu.tree.Decide(c.misreadLocked(request)); err != nil {
		return invalid(err)
	}
	if d.refusal.Code != "" {
		if c.bug == StaleRefusal {
			d.refusal.Revision = min(d.refusal.Revision, c.mu.old.Revision)
		}
		return reject(d.refusal.Code, d.refusal.Revision)
	}
	c.mu.made++
	if request.Timeout > 0 && request.Timeout < latency {
		return c.loseTrackLocked(request, d, id)
	}
	if c.mu.made%bugEvery == 0 {
		return c.misbehaveLocked(request, d, id)
	}
	if c.mu.made%transactionBugEvery == 0 {
		c.corrupt(request, d.effect)
	}
	c.doLocked(request, d.effect, id)
	return c.acknowledgeLocked(request, d)
}

// doLocked applies a write that was sent through a node.
func (c *Cluster) doLocked(request history.Request, effect model.Effect, id string) {
	if request.Function == history.Transact {
		c.applyLocked(effect, byTransaction)
		return
	}
	c.applyLocked(effect, byWrite)
	if effect[request.Item].Is {
		c.setLifetimeLocked(request, id)
	}
}

func (c *Cluster) acknowledgeLocked(request history.Request, d decided) (int, any, error) {
	status := http.StatusOK
	body := map[string]any{"revision": c.mu.tree.Revision}
	switch request.Function {
	case history.Insert:
		status = http.StatusCreated
	case history.Transact:
		body["else"], body["results"] = false, d.results
	}
	return status, body, nil
}

// loseTrackLocked responds to a write with an unknown outcome, and applies half of such writes.
func (c *Cluster) loseTrackLocked(request history.Request, d decided, node string) (int, any, error) {
	id := fmt.Sprintf("1-%d", c.mu.made)
	outcome := outcome{status: http.StatusGone, body: map[string]any{"code": "given_up", "detail": "given up"}}
	if c.mu.made%2 == 0 {
		c.doLocked(request, d.effect, node)
		if c.bug != FalseOutcome {
			outcome.status, outcome.body, _ = c.acknowledgeLocked(request, d)
		}
	}
	c.mu.outcomes[id] = outcome
	return http.StatusGatewayTimeout, map[string]any{"code": "outcome_unknown", "detail": "timed out", "write": id}, nil
}

// outcome is the response to an outcome lookup.
type outcome struct {
	status int
	body   any
}

// outcomeLocked handles an outcome lookup.
func (c *Cluster) outcomeLocked(request *http.Request) (int, any, error) {
	var asked struct{ Write string }
	if err := json.NewDecoder(request.Body).Decode(&asked); err != nil {
		return invalid(err)
	}
	known, ok := c.mu.outcomes[asked.Write]
	if !ok {
		return invalid(fmt.Errorf("no write %q", asked.Write))
	}
	return known.status, known.body, nil
}

// misbehaveLocked applies a write with the cluster's intermittent bug, or correctly if it has none.
func (c *Cluster) misbehaveLocked(request history.Request, d decided, id string) (int, any, error) {
	switch c.bug {
	case LostWrite:
		d.effect = model.Effect{}
	case LateLoss:
		if oldest := c.oldestLocked("set0"); oldest != "" {
			d.effect[oldest] = model.Value{}
		}
	case RefusedButMade:
		c.doLocked(request, d.effect, id)
		return reject("busy", 0)
	}
	c.doLocked(request, d.effect, id)
	switch c.bug {
	case AppliedTwice:
		c.mu.tree.Revision++
	case SharedRevision:
		c.mu.tree.Revision--
	}
	return c.acknowledgeLocked(request, d)
}

// corrupt corrupts a transaction's effect according to the cluster's bug.
func (c *Cluster) corrupt(request history.Request, effect model.Effect) {
	if c.bug == AddedTwice && len(request.Then) == 1 && request.Then[0].Function == history.Add {
		twice := c.mu.tree.Clone()
		twice.Make(effect, twice.Revision)
		again, _, _, err := twice.Decide(request)
		if err == nil {
			maps.Copy(effect, again)
		}
	}
}

// decided is the model's decision on a write.
type decided struct {
	effect  model.Effect
	refusal model.Refusal
	results []any
}

// misreadLocked returns the request as the cluster's bug misinterprets it.
func (c *Cluster) misreadLocked(request history.Request) history.Request {
	exists := c.mu.tree.Has(request.Item)
	switch {
	case c.bug == DoubleInsert && request.Function == history.Insert,
		c.bug == StaleUpdate && request.Function == history.Update && !exists:
		request.Function, request.IfMatch = history.Put, 0
	case c.bug == IgnoredCondition && exists:
		request.IfMatch = 0
	case c.bug == IgnoredLock:
		request.Held = ""
	case c.bug == UncheckedReads:
		request.If = without(request.If, history.Unmodified)
	}
	return request
}

// without returns the conditions except those of one function.
func without(conditions []history.Clause, function history.Function) []history.Clause {
	return slices.DeleteFunc(slices.Clone(conditions), func(c history.Clause) bool { return c.Function == function })
}

// applyLocked applies an effect at the next revision, deletes the dependents of what it removes, and
// wakes the watches.
func (c *Cluster) applyLocked(effect model.Effect, reason string) {
	reasons := []string{reason}
	if c.deleteDependentsLocked(effect) {
		reasons = append(reasons, byKeeper)
	}
	made := change{revision: c.mu.tree.Revision + 1, reasons: reasons}
	for item, now := range effect {
		was, _ := c.mu.tree.Get(item)
		made.parts = append(made.parts, history.Change{Path: strings.ReplaceAll(item, "/", "."), Old: jsonOf(was), New: jsonOf(now)})
	}
	c.mu.tree.Make(effect, made.revision)
	c.mu.log = append(c.mu.log, made)
	close(c.mu.changed)
	c.mu.changed = make(chan struct{})
}

// change is the set of changes of one revision.
type change struct {
	revision uint64
	parts    []history.Change
	reasons  []string
}

// jsonOf returns the JSON of a value, or nil if it is missing.
func jsonOf(v model.Value) json.RawMessage {
	if !v.Is {
		return nil
	}
	text, err := json.Marshal(v.JSON)
	if err != nil {
		panic("fake: cannot encode a value as JSON: " + err.Error())
	}
	return text
}

// oldestLocked returns the oldest item of a set, or "".
func (c *Cluster) oldestLocked(set string) (oldest string) {
	v, _ := c.mu.tree.Get(set)
	members, _ := v.JSON.(map[string]any)
	first := c.mu.tree.Revision
	for key := range members {
		if _, modified := c.mu.tree.Get(set + "/" + key); modified < first {
			oldest, first = set+"/"+key, modified
		}
	}
	return oldest
}

// life says when an item expires.
type life struct {
	// due is the expiry time, or zero if there is none yet.
	due time.Time
	// node is the node of an ephemeral item, and timeout is how long it may be unreachable.
	node    string
	timeout time.Duration
	// owner is the item with which this one is deleted, or empty.
	owner string
}

// The HTTP API's reasons for changes.
const (
	byWrite       = "write"
	byTransaction = "transaction"
	byLease       = "lease"
	bySession     = "session"
	byKeeper      = "keeper"
)

// setLifetimeLocked records the lifetime of a written item, if it has one.
func (c *Cluster) setLifetimeLocked(request history.Request, node string) {
	if !request.Ends() && request.While == "" {
		return
	}
	l := c.mu.lifetimes[request.Item]
	switch {
	case request.TTL > 0 && c.bug == EarlyLease:
		l.due = time.Now().Add(request.TTL / 2)
	case request.TTL > 0 && c.bug != EndlessLease:
		l.due = time.Now().Add(request.TTL)
	case request.Ephemeral > 0 && c.bug == LostSession:
		l.due = time.Now().Add(request.Ephemeral)
	}
	if request.Ephemeral > 0 {
		l.node, l.timeout = node, request.Ephemeral
	}
	l.owner = cmp.Or(request.While, l.owner)
	c.mu.lifetimes[request.Item] = l
}

// deleteDependentsLocked adds the dependents of removed items to an effect, and reports whether there
// are any.
func (c *Cluster) deleteDependentsLocked(effect model.Effect) (any bool) {
	var ended []string
	for item, now := range effect {
		if !now.Is {
			ended = append(ended, item)
		}
	}
	for len(ended) > 0 {
		owner := ended[0]
		ended = ended[1:]
		delete(c.mu.lifetimes, owner)
		for item, life := range c.mu.lifetimes {
			if life.owner == owner && c.bug != LeftBehind {
				effect[item] = model.Value{}
				ended, any = append(ended, item), true
			}
		}
	}
	return any
}

// expireLocked deletes the items that are due.
func (c *Cluster) expireLocked() {
	for item, life := range c.mu.lifetimes {
		if life.due.IsZero() || time.Now().Before(life.due) {
			continue
		}
		reason := byLease
		if life.timeout > 0 {
			reason = bySession
		}
		c.applyLocked(model.Effect{item: {}}, reason)
	}
}

// endSessionLocked starts the session timeout of a node's ephemeral items.
func (c *Cluster) endSessionLocked(node string) {
	if c.bug == Orphans {
		return
	}
	for item, life := range c.mu.lifetimes {
		if life.node == node && life.timeout > 0 && life.due.IsZero() {
			life.due = time.Now().Add(life.timeout)
			c.mu.lifetimes[item] = life
		}
	}
}
