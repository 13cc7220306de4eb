package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

// Client performs one operation on the request's node and returns its outcome. It has its own
// timeout.
type Client interface {
	Do(ctx context.Context, request history.Request) (history.Kind, history.Answer)
}

// Workload generates, performs and checks operations.
type Workload interface {
	// Name is the Workload of its requests.
	Name() string
	// Next returns an operation for a client of the given node. It must not block.
	Next(random *rand.Rand, node string) history.Request
	// Run performs an operation from Next after the recorder has numbered it, and returns its
	// outcome. It may first read what the operation depends on, but must send no other write.
	Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer)
	// Check checks the workload's calls. dumps are the nodes' final trees, and are empty if those
	// are unknown.
	Check(calls []history.Call, dumps []history.Dump) []checker.Finding
	// Needs lists the error codes that a run must receive to have tested the workload's purpose.
	Needs() []string
}

// Judge is a workload whose checker also needs the run's faults and samples.
type Judge interface {
	// Judge checks the workload's own calls, given all events and all calls of the run.
	Judge(events []history.Event, all, own []history.Call) []checker.Finding
}

// Tidier is a workload whose items keep the cluster busy as long as they exist.
type Tidier interface {
	// Tidy returns the removal of one such item for a client of the given node, or false if there
	// is none. It is called while the run is idle.
	Tidy(node string) (history.Request, bool)
}

// Share is a workload with its share of the operations.
type Share struct {
	Workload Workload
	// Weight is relative to the sum of all weights.
	Weight int
}

// All returns all workloads for the given nodes. Inserts have the largest share, because each one
// shows by itself whether it was lost, whereas registers need reads.
func All(nodes []string) []Share {
	return []Share{
		{NewInserts(), 5},
		{NewSixSteps(nodes), 3},
		{NewRegisters(), 2},
		{NewSessions(), 2},
		{NewLeases(), 2},
		{NewLocks(), 2},
		{NewWatches(nodes), 2},
		{NewCounters(), 1},
		{NewLists(), 2},
	}
}

// ErrUnknown is matched by the error for an unknown workload name.
var ErrUnknown = errors.New("unknown workload")

// Every is the name that selects all workloads.
const Every = "all"

// Choose returns the shares of the workloads with the given names.
func Choose(all []Share, names []string) ([]Share, error) {
	var known []string
	for _, share := range all {
		known = append(known, share.Workload.Name())
	}
	for _, name := range names {
		if name != Every && !slices.Contains(known, name) {
			return nil, fmt.Errorf("%w: %q, want %s, or some of %s", ErrUnknown, name, Every, strings.Join(known, ", "))
		}
	}
	if slices.Contains(names, Every) {
		return all, nil
	}
	return slices.DeleteFunc(all, func(s Share) bool { return !slices.Contains(names, s.Workload.Name()) }), nil
}

// mixed is a workload whose calls have no fixed order.
type mixed interface {
	// nextIn is like Next, but chooses within the subset. It still creates the items that those calls need.
	nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request
}

// Next picks one of the workloads and its next operation for a client of the given node, within the subset that seed chooses.
// The seed 0 allows every call.
func Next(seed uint64, random *rand.Rand, shares []Share, node string) (Workload, history.Request) {
	subset := mix.Subset(seed)
	w := drawIn(subset, random, shares)
	if m, ok := w.(mixed); ok {
		return w, m.nextIn(subset, random, node)
	}
	return w, w.Next(random, node)
}

// Draw picks one of the workloads by weight.
func Draw(random *rand.Rand, shares []Share) Workload { return drawIn(0, random, shares) }

func drawIn(subset mix.Subset, random *rand.Rand, shares []Share) Workload {
	weights := make([]int, len(shares))
	for i, share := range shares {
		weights[i] = share.Weight
	}
	return shares[subset.Choose(random, "workload", weights...)].Workload
}
