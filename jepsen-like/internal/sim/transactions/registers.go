package transactions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The search for a linearization is exponential, above all in the number of unknown outcomes, so a
// register is replaced when it reaches these limits.
const (
	registersInUse  = 4
	registerOps     = 180
	registerUnknown = 5
)

// Registers is the workload of reads, writes and conditional writes of single values.
type Registers struct {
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

// NewRegisters returns the workload with unused registers.
func NewRegisters() *Registers {
	r := &Registers{}
	for i := range r.slots {
		r.renew(i)
	}
	return r
}

func (r *Registers) renew(slot int) {
	r.names++
	r.slots[slot] = register{name: fmt.Sprint("r", r.names)}
}

func registerPath(name string) tree.Path { return tree.Path{"registers", name} }

// Step implements world.Workload.
func (r *Registers) Step(c *world.Client, n world.Node) {
	slot := c.Pick("register", registersInUse)
	ctx, cancel := c.Timeout()
	defer cancel()
	if c.Choose("call", 1, 2) == 0 {
		r.read(ctx, c, n, r.takeForRead(slot))
		return
	}
	name, value, free := r.takeForWrite(slot)
	if !free {
		return
	}
	request, op := r.draw(ctx, c, n, name, value)
	r.giveBack(slot, name, r.write(ctx, c, n, request, op) == world.UnknownOutcome)
}

func (r *Registers) takeForRead(slot int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slots[slot].ops++
	return r.slots[slot].name
}

// takeForWrite returns the register and a new value for it. It returns false if the writes in
// flight could exceed the limit of unknown outcomes.
func (r *Registers) takeForWrite(slot int) (name string, value int64, free bool) {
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
func (r *Registers) giveBack(slot int, name string, unknown bool) {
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
func (r *Registers) read(ctx context.Context, c *world.Client, n world.Node, name string) bool {
	call := history.Call{Function: history.Get, Item: name, Linearizable: true, Kind: history.OK, Invoked: int(c.Now())}
	state, err := n.Read(ctx)
	if err != nil {
		if !world.Expected(err) {
			c.Find("a read failed unexpectedly: %v", err)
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
func (r *Registers) draw(ctx context.Context, c *world.Client, n world.Node, name string, value int64) (history.Request, cluster.Op) {
	state, path := n.Tree(), registerPath(name)
	if c.Pick("read", 2) == 0 {
		if newer, err := n.Read(ctx); err == nil {
			state = newer
		}
	}
	request := func(function history.Function, ifMatch uint64) history.Request {
		return history.Request{Number: value, Function: function, Item: name, IfMatch: ifMatch}
	}
	old, found := state.Get(path)
	switch choice := c.Pick("write", 6); {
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
var rejectionCodes = map[world.WriteResult]string{world.Conflict: history.Conflict, world.Missing: history.NotFound, world.Exists: history.Exists}

// write performs a write and records it, unless a fault certainly prevented it. In that case its
// value must never be read.
func (r *Registers) write(ctx context.Context, c *world.Client, n world.Node, request history.Request, op cluster.Op) world.WriteResult {
	call := history.Call{Request: request, Invoked: int(c.Now())}
	made, err := n.Apply(ctx, op)
	got := world.ResultOf(err)
	switch got {
	case world.NotApplied:
		if !world.Expected(err) {
			c.Find("a write failed unexpectedly: %v", err)
		}
		return got
	case world.Applied:
		if now := n.Tree().Revision(); now < made.Revision {
			c.Find("read-your-writes violated: a write returned revision %d on a node that is at revision %d", made.Revision, now)
		}
		call.Kind, call.Revision = history.OK, made.Revision
	case world.UnknownOutcome:
		call.Kind = history.Info
	default:
		call.Kind, call.Code = history.Fail, rejectionCodes[got]
	}
	r.record(c, call)
	return got
}

// record adds a call that has just ended to the history.
func (r *Registers) record(c *world.Client, call history.Call) {
	call.Process, call.Returned = c.Process, int(c.Now())
	if call.Kind == history.Info {
		call.Returned = history.Never
		c.NextProcess()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, call)
}

// Check checks that each register is linearizable.
func (r *Registers) Check() (findings []string, done int) {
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

// ReadBack implements world.Workload.
func (r *Registers) ReadBack(c *world.Client, n world.Node) {
	for i := range r.names {
		done := false
		for try := 0; try < 20 && !done; try++ {
			ctx, cancel := c.Timeout()
			done = r.read(ctx, c, n, fmt.Sprint("r", i+1))
			cancel()
		}
		if !done {
			c.Find("node %s serves no read after the faults were healed", c.Home)
		}
	}
}
