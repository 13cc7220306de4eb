package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

func TestRegistersAreLinearizable(t *testing.T) {
	tier.Slow(t)
	holds(t, "registers")
}

// The search for a linearization is exponential, above all in the number of unknown outcomes, so a
// register is replaced when it reaches these limits.
const (
	registersInUse  = 4
	registerOps     = 180
	registerUnknown = 5
)

// registers is the workload of reads, writes and conditional writes of single values.
type registers struct {
	mu    sync.Mutex
	slots [registersInUse]register
	calls []history.Call
	// names counts the registers so far.
	names int
	// last is the last value written. No value is written twice, so the history can record both
	// Unmodified and Equals as a condition on the item's revision.
	last int64
}

// register is a register in use, with its counts of operations, unknown outcomes and writes in
// flight.
type register struct {
	name               string
	ops, unknown, busy int
}

func freshRegisters() *registers {
	r := &registers{}
	for i := range r.slots {
		r.renew(i)
	}
	return r
}

func (r *registers) renew(slot int) {
	r.names++
	r.slots[slot] = register{name: fmt.Sprint("r", r.names)}
}

func registerPath(name string) tree.Path { return tree.Path{"registers", name} }

func (r *registers) step(c *client, n node) {
	slot := c.random.IntN(registersInUse)
	ctx, cancel := c.timeout()
	defer cancel()
	if c.random.IntN(3) == 0 {
		r.read(ctx, c, n, r.takeForRead(slot))
		return
	}
	name, value, free := r.takeForWrite(slot)
	if !free {
		return
	}
	request, op := r.draw(ctx, c, n, name, value)
	r.giveBack(slot, name, r.write(ctx, c, n, request, op) == unknownOutcome)
}

func (r *registers) takeForRead(slot int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slots[slot].ops++
	return r.slots[slot].name
}

// takeForWrite returns the register and a new value for it. It returns false if the writes in
// flight could exceed the limit of unknown outcomes.
func (r *registers) takeForWrite(slot int) (name string, value int64, free bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := &r.slots[slot]
	if now.unknown+now.busy >= registerUnknown {
		return "", 0, false
	}
	now.ops++
	now.busy++
	r.last++
	return now.name, r.last, true
}

// giveBack records a write's outcome, and replaces a register that has reached its limits.
func (r *registers) giveBack(slot int, name string, unknown bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := &r.slots[slot]
	if now.name != name {
		return
	}
	now.busy--
	if unknown {
		now.unknown++
	}
	if now.unknown >= registerUnknown || now.ops >= registerOps {
		r.renew(slot)
	}
}

// read records a linearizable read, unless it fails.
func (r *registers) read(ctx context.Context, c *client, n node, name string) bool {
	call := history.Call{Request: history.Request{Function: history.Get, Item: name, Linearizable: true}, Kind: history.OK, Invoked: int(c.now())}
	state, err := n.Read(ctx)
	if err != nil {
		if !expected(err) {
			c.find("a read failed unexpectedly: %v", err)
		}
		return false
	}
	item, found := state.Get(registerPath(name))
	if call.Revision = state.Revision(); found {
		call.Found, call.Value, call.Modified = true, item.Value().Int(), item.Modified()
	}
	r.record(c, call)
	return true
}

// draw draws a write. Its condition comes from the local tree, which may be stale, or from a
// linearizable read.
func (r *registers) draw(ctx context.Context, c *client, n node, name string, value int64) (history.Request, cluster.Op) {
	state, path := n.Tree(), registerPath(name)
	if c.random.IntN(2) == 0 {
		if newer, err := n.Read(ctx); err == nil {
			state = newer
		}
	}
	request := func(function history.Function, ifMatch uint64) history.Request {
		return history.Request{Number: value, Function: function, Item: name, IfMatch: ifMatch}
	}
	old, found := state.Get(path)
	switch choice := c.random.IntN(6); {
	case choice == 0:
		return request(history.Put, 0), cluster.Set(path, value)
	case choice == 1:
		return request(history.Update, 0), cluster.Update(path, value)
	case choice == 2:
		return request(history.Remove, 0), cluster.Remove(path)
	case choice == 3 && found:
		return request(history.Put, old.Modified()), cluster.Set(path, value).If(cluster.Unmodified(path, state.Revision()))
	case choice == 4 && found:
		return request(history.Put, old.Modified()), cluster.Set(path, value).If(cluster.Equals(path, old.Value().Int()))
	}
	return request(history.Insert, 0), cluster.Insert(path, value)
}

// rejectionCodes are the history's codes for the rejections that depend on a register's value.
var rejectionCodes = map[result]string{conflict: history.Conflict, missing: history.NotFound, exists: history.Exists}

// write performs a write and records it, unless a fault certainly prevented it. In that case its
// value must never be read.
func (r *registers) write(ctx context.Context, c *client, n node, request history.Request, op cluster.Op) result {
	call := history.Call{Request: request, Invoked: int(c.now())}
	made, err := n.Apply(ctx, op)
	got := resultOf(err)
	switch got {
	case notApplied:
		if !expected(err) {
			c.find("a write failed unexpectedly: %v", err)
		}
		return got
	case applied:
		if now := n.Tree().Revision(); now < made.Revision {
			c.find("read-your-writes violated: a write returned revision %d on a node that is at revision %d", made.Revision, now)
		}
		call.Kind, call.Revision = history.OK, made.Revision
	case unknownOutcome:
		call.Kind = history.Info
	default:
		call.Kind, call.Code = history.Fail, rejectionCodes[got]
	}
	r.record(c, call)
	return got
}

// record adds a call that has just ended to the history.
func (r *registers) record(c *client, call history.Call) {
	call.Process, call.Returned = c.process, int(c.now())
	if call.Kind == history.Info {
		call.Returned = history.Never
		c.next()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, call)
}

// check checks that each register is linearizable.
func (r *registers) check() (findings []string, done int) {
	slices.SortFunc(r.calls, func(a, b history.Call) int { return cmp.Compare(a.Invoked, b.Invoked) })
	for _, finding := range slices.Concat(checker.Linearizable(r.calls), checker.LostUpdates(r.calls)) {
		findings = append(findings, finding.String())
	}
	for _, call := range r.calls {
		if call.Kind != history.Info {
			done++
		}
	}
	return findings, done
}

func (r *registers) readBack(c *client, n node) {
	for i := range r.names {
		done := false
		for try := 0; try < 20 && !done; try++ {
			ctx, cancel := c.timeout()
			done = r.read(ctx, c, n, fmt.Sprint("r", i+1))
			cancel()
		}
		if !done {
			c.find("node %s serves no read after the faults were healed", c.home)
		}
	}
}
