package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// ownRepetitions is how often a keyed write with an unknown outcome is repeated on its own node.
const ownRepetitions = 2

// repeater sends a keyed write several times, as one call of the history. If a node applies a repetition,
// the checkers therefore find a change that no call explains. The zero value is ready to use.
//
// A cluster that cannot store keys yet rejects the repetitions, so this also works during an upgrade.
type repeater struct {
	mu sync.Mutex
	// nodes lists the nodes of the requests so far.
	nodes []string
	// newest is the highest revision in a response.
	newest uint64
}

// do performs an operation. It repeats a keyed write on another node even if the write was acknowledged,
// as a client would whose response is lost.
func (r *repeater) do(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	since, other := r.prepare(request)
	kind, answer := r.send(ctx, client, request)
	if !request.Keyed || kind == history.Fail {
		return kind, answer
	}
	again := request
	again.Node, again.Timeout, again.RetrySince = other, 0, &since
	otherKind, otherAnswer := r.send(ctx, client, again)
	// Only a response of the call's own node implies that this node has applied the write.
	again.Node = request.Node
	for try := 0; try < ownRepetitions && kind == history.Info && answer.Code != history.Unexpected; try++ {
		if ownKind, ownAnswer := r.send(ctx, client, again); ownKind == history.OK {
			kind, answer = ownKind, ownAnswer
		}
	}
	// The outcome of one attempt is not that of the call, so it must not be looked up.
	answer.WriteID = ""
	if kind == history.OK && otherKind == history.OK && otherAnswer.Revision != answer.Revision {
		return history.Info, history.Answer{Code: history.Unexpected, Detail: fmt.Sprintf(
			"one idempotency key returned revision %d on %s and revision %d on %s", answer.Revision, request.Node, otherAnswer.Revision, other)}
	}
	return kind, answer
}

// prepare returns a revision from before the request, and the node for its first repetition.
func (r *repeater) prepare(request history.Request) (since uint64, other string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.nodes, request.Node) {
		r.nodes = append(r.nodes, request.Node)
	}
	offset := 1 + int(request.Number%int64(max(len(r.nodes)-1, 1)))
	return r.newest, r.nodes[(slices.Index(r.nodes, request.Node)+offset)%len(r.nodes)]
}

func (r *repeater) send(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.newest = max(r.newest, answer.Revision)
	return kind, answer
}
