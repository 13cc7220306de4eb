package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	// healTimeout is how long the nodes may take to become ready at one revision after all faults
	// are healed. An election takes 1 s and a snapshot less, so a node that needs longer is stuck.
	healTimeout = 30 * time.Second
	// retryPause is the pause after a node fails to respond because it is starting or there is an
	// election.
	retryPause = 50 * time.Millisecond
	// livenessEach is the number of writes, and of linearizable reads, that each node must serve
	// after the faults.
	livenessEach = 10
	// livenessWorkload names those operations in the history.
	livenessWorkload = "liveness"
	// livenessProcess is the first process number of those operations. No client reaches it. Each
	// operation has its own number, because an indeterminate one keeps its process busy.
	livenessProcess = 1 << 30
)

// errNotConverged is matched by settle's error if the nodes are not ready at one revision.
var errNotConverged = errors.New("the nodes did not converge")

// recover waits for the nodes to converge, runs the clients without faults, checks that every
// node serves requests, and dumps each node's tree.
func (h *Harness) recover(ctx context.Context, healed time.Time) (end Ending, err error) {
	healing, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	if _, err = h.settle(healing); err != nil {
		return end, err
	}
	end.Took = time.Since(healed)
	h.recorder.Settle()
	if err = h.awaitVoters(ctx); err != nil {
		return end, err
	}
	calm, stop := context.WithTimeout(ctx, h.config.Calm)
	h.work(ctx, calm, stop, 0, true)
	h.exercise(ctx)
	end.Statuses, end.Dumps, err = h.readBack(ctx)
	return end, err
}

// awaitVoters waits until every node lists all nodes as voters, if the run has membership faults.
func (h *Harness) awaitVoters(ctx context.Context) error {
	if !slices.ContainsFunc(h.faults, func(fault nemesis.Nemesis) bool { return nemesis.ChangesMembers(fault.Name()) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	ids := h.cluster.IDs()
	for _, id := range ids {
		for {
			voters, err := h.client.Voters(ctx, id)
			if err == nil && slices.Equal(voters, ids) {
				break
			}
			if !wait.For(ctx, retryPause) {
				return fmt.Errorf("%w: node %s lists the voters %v, want %v: %w", errNotConverged, id, voters, ids, cmp.Or(err, ctx.Err()))
			}
		}
	}
	return nil
}

// readBack dumps all nodes at one revision. It retries until no item expires during the dump.
func (h *Harness) readBack(ctx context.Context) ([]client.Status, []history.Dump, error) {
	ctx, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	for {
		statuses, err := h.settle(ctx)
		if err != nil {
			return nil, nil, err
		}
		dumps, err := h.dump(ctx, statuses)
		if err == nil {
			return statuses, dumps, nil
		}
		if !wait.For(ctx, retryPause) {
			return nil, nil, err
		}
	}
}

// dump reads each node's whole tree. It fails if a node's revision differs from its status.
func (h *Harness) dump(ctx context.Context, statuses []client.Status) ([]history.Dump, error) {
	var dumps []history.Dump
	for _, status := range statuses {
		dump, err := h.client.Dump(ctx, status.ID, status.Revision)
		if err == nil && dump.Revision != status.Revision {
			err = fmt.Errorf("%w: revision %d, was %d", errNotConverged, dump.Revision, status.Revision)
		}
		if err != nil {
			return nil, fmt.Errorf("reading the tree of node %s: %w", status.ID, err)
		}
		dumps = append(dumps, dump)
	}
	return dumps, nil
}

// settle waits until all nodes are ready at one revision, and returns their statuses. If ctx is
// done first, the error gives the last obstacle.
func (h *Harness) settle(ctx context.Context) ([]client.Status, error) {
	for {
		statuses, err := h.checkConverged(ctx)
		if err == nil {
			return statuses, nil
		}
		if !wait.For(ctx, retryPause) {
			return nil, fmt.Errorf("%w: %w", errNotConverged, err)
		}
	}
}

// checkConverged does a linearizable read on one node and waits for that revision on all. The statuses then
// show whether writes are still in progress.
func (h *Harness) checkConverged(ctx context.Context) ([]client.Status, error) {
	ids := h.nodes()
	newest, err := h.client.Newest(ctx, ids[0])
	if err != nil {
		return nil, fmt.Errorf("node %s: linearizable read: %w", ids[0], err)
	}
	var statuses []client.Status
	for _, id := range ids {
		if _, err := h.client.Reach(ctx, id, newest); err != nil {
			return nil, fmt.Errorf("node %s: read of revision %d: %w", id, newest, err)
		}
		status, err := h.client.Status(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("node %s: status: %w", id, err)
		}
		if !status.Ready || status.Revision != newest {
			return nil, fmt.Errorf("node %s: ready %v, revision %d, want %d", id, status.Ready, status.Revision, newest)
		}
		statuses = append(statuses, status)
	}
	return statuses, nil
}

// exercise sends writes and linearizable reads to each node and records them.
func (h *Harness) exercise(ctx context.Context) {
	process := livenessProcess
	for _, id := range h.nodes() {
		for i := range livenessEach {
			item := fmt.Sprintf("%s/%s%d", livenessWorkload, id, i)
			request := history.Request{Workload: livenessWorkload, Node: id, Item: item, Function: history.Put}
			h.do(ctx, process, request)
			request.Function, request.Linearizable = history.Get, true
			h.do(ctx, process+1, request)
			process += 2
		}
	}
}

// do performs and records one of the harness's own operations.
func (h *Harness) do(ctx context.Context, process int, request history.Request) (history.Kind, history.Answer) {
	request = h.recorder.Invoke(process, request)
	kind, answer := h.client.Do(ctx, request)
	h.recorder.Complete(process, request, kind, answer)
	return kind, answer
}
