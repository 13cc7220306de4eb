package counter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Workload is the workload in which all clients increment one counter. Each write also increments
// its own mark, which shows how often it was applied.
type Workload struct {
	mu   sync.Mutex
	adds []*add
	// ends are the nodes' final trees.
	ends []end
}

// add is one increment and its reported outcome.
type add struct {
	number int
	// doomed is set if the write's last operation must fail, so that none may be applied.
	doomed bool
	ok     bool
	// audited is set if the write asks for a record in the audit trail.
	audited bool
	// revision is the revision in the response.
	revision uint64
	// rejected is the error of a write that was certainly not applied.
	rejected error
	// unknown identifies an indeterminate write for Node.Outcome.
	unknown *cluster.UnknownOutcome
	// answers are the results of Node.Outcome.
	answers []answer
}

type answer struct {
	from     string
	revision uint64
	err      error
}

// end is a node's final tree and audit trail.
type end struct {
	of    string
	state *tree.Tree
	trail []cluster.AuditRecord
}

// TotalPath returns the path of the counter.
func TotalPath() tree.Path { return tree.Path{"counter", "total"} }

func (a *add) path() tree.Path { return tree.Path{"counter", "marks", fmt.Sprint(a.number)} }

// operations returns the write. Its first result is the new total.
func (a *add) operations() []cluster.Op {
	ops := []cluster.Op{cluster.Add(TotalPath(), 1), cluster.Add(a.path(), 1)}
	if a.doomed {
		ops = append(ops, cluster.Remove(tree.Path{"counter", "nothing"}))
	}
	return ops
}

// Step implements world.Workload.
func (k *Workload) Step(c *world.Client, n world.Node) {
	a := k.begin(c.Choose("doomed", 1, 9) == 0)
	ctx, cancel := c.Timeout()
	result, err := n.Apply(a.withAudit(ctx), a.operations()...)
	cancel()
	unknown, isUnknown := errors.AsType[*cluster.UnknownOutcome](err)
	switch {
	case err == nil:
		a.ok, a.revision = true, result.Revision
	case isUnknown:
		a.unknown = unknown
		// A lookup is most likely to be wrong while the write is still in flight.
		if other := c.AnyNode(); other != nil && c.Random.IntN(4) > 0 {
			ctx, cancel := c.Timeout()
			a.ask(ctx, "a client", other)
			cancel()
		}
	default:
		a.rejected = err
		if doomed := a.doomed && errors.Is(err, cluster.ErrNotFound); !doomed && !world.Expected(err) {
			c.Find("an increment failed unexpectedly: %v", err)
		}
	}
}

// Increment makes one increment for a scenario that has its own clients, and returns the new total.
func (k *Workload) Increment(ctx context.Context, n world.Node) (total int64, err error) {
	a := k.begin(false)
	result, err := n.Apply(ctx, a.operations()...)
	switch world.ResultOf(err) {
	case world.Applied:
		a.ok, a.revision, total = true, result.Revision, result.Value(0).Int()
	case world.NotApplied:
		a.rejected = err
	}
	return total, err
}

// AddFinalTree records a node's final tree for Check. A scenario that calls Increment uses it in place of ReadBack.
func (k *Workload) AddFinalTree(id string, state *tree.Tree) {
	k.ends = append(k.ends, end{of: id, state: state})
}

func (k *Workload) begin(doomed bool) *add {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := &add{number: len(k.adds), doomed: doomed}
	k.adds = append(k.adds, a)
	return a
}

// ask looks up the outcome. It ignores a lookup that a fault or a timeout interrupted.
func (a *add) ask(ctx context.Context, from string, n world.Node) {
	result, err := n.Outcome(ctx, a.unknown.ID)
	if err == nil || !world.Expected(err) {
		a.answers = append(a.answers, answer{from, result.Revision, err})
	}
}

// ReadBack implements world.Workload.
func (k *Workload) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	for _, a := range k.adds {
		if a.unknown != nil {
			a.ask(ctx, c.Home, n)
		}
	}
	state, err := n.Read(ctx)
	if err != nil {
		c.Find("node %s serves no read after the faults were healed: %v", c.Home, err)
		return
	}
	k.ends = append(k.ends, end{c.Home, state, trailOf(n)})
}

// Check implements world.Workload.
func (k *Workload) Check() (findings []string, done int) {
	for _, end := range k.ends {
		findings = append(findings, k.checkTrail(end)...)
		sum, answered, unanswered := int64(0), 0, 0
		for _, a := range k.adds {
			item, _ := end.state.Get(a.path())
			made := item.Value().Int()
			sum += made
			if problem := a.check(made, item.Created()); problem != "" {
				findings = append(findings, fmt.Sprintf("on %s, increment %d: %s", end.of, a.number, problem))
			}
			if a.ok {
				done++
			}
			answered, unanswered = a.count(answered, unanswered)
		}
		item, _ := end.state.Get(TotalPath())
		if total := item.Value().Int(); total != sum {
			findings = append(findings, fmt.Sprintf("on %s the total is %d, want %d, the number of applied increments", end.of, total, sum))
		}
		// The cluster forgets outcomes, and those of a busy node soon.
		if unanswered > 4*answered {
			findings = append(findings, fmt.Sprintf("inconclusive: only %d unknown outcomes were resolved, and %d were not", answered, unanswered))
		}
	}
	return findings, done / max(len(k.ends), 1)
}

func (a *add) count(answered, unanswered int) (int, int) {
	switch {
	case a.unknown == nil:
	case len(a.answers) > 0:
		answered++
	default:
		unanswered++
	}
	return answered, unanswered
}

// check checks a write that was applied made times, first at the revision created.
func (a *add) check(made int64, created uint64) string {
	switch {
	case made > 1 || made < 0:
		return fmt.Sprintf("was applied %d times, want at most once", made)
	case a.ok && (made != 1 || created != a.revision):
		return fmt.Sprintf("was acknowledged at revision %d, but was applied %d times, at revision %d", a.revision, made, created)
	case a.rejected != nil && made != 0:
		return fmt.Sprintf("was applied although it was rejected: %v", a.rejected)
	}
	for _, answer := range a.answers {
		if problem := answer.check(a.doomed, made, created); problem != "" {
			return fmt.Sprintf("%v: %s", a.unknown, problem)
		}
	}
	return ""
}

func (a answer) check(doomed bool, made int64, created uint64) string {
	rejected := errors.Is(a.err, cluster.ErrGivenUp) || doomed && errors.Is(a.err, cluster.ErrNotFound)
	switch {
	case a.err == nil && (made != 1 || created != a.revision):
		return fmt.Sprintf("%s reports it as applied at revision %d, but it was applied %d times, at revision %d", a.from, a.revision, made, created)
	case rejected && made != 0:
		return fmt.Sprintf("%s reports it as not applied, but it was applied at revision %d", a.from, created)
	case a.err != nil && !rejected:
		return fmt.Sprintf("the lookup by %s failed unexpectedly: %v", a.from, a.err)
	}
	return ""
}
