package turns

import (
	"context"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// maxRequests limits a node's waiting requests for a turn to half of the RPC slots of a mirror's connection.
const maxRequests = 128

// grant is the leader's permission for one turn. The zero value stands for a turn without permission.
type grant struct {
	leader string
	id     uint64
	// waited reports that another turn came before this one.
	waited bool
	// ahead reports that the grant came before the end of that turn.
	ahead bool
}

// acquire waits for the leader's grant, and until this node has applied the previous turn. It returns the
// zero grant if the leader is busy or changes. The node's calls then compete with
// those of other nodes, but still not with each other.
func (q *Queues) acquire(ctx context.Context, leader string, keys []tree.Path) grant {
	defer q.requests.Add(-1)
	if q.requests.Add(1) > maxRequests {
		return grant{}
	}
	ctx, stop := q.env.Leaders.WhileLeader(ctx, leader)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, q.env.LeaderWait)
	defer cancel()
	var id, index, waited, from uint64
	kind, numbers := peer.KindTurn, []*uint64{&id, &index, &waited}
	if q.asksAhead(leader) {
		kind, numbers = peer.KindTurnAhead, append(numbers, &from)
	}
	err := q.env.Peers.CallNumbers(ctx, leader, kind, encodeKeys(keys), numbers...)
	if err != nil {
		return grant{}
	}
	g := grant{leader, id, waited != 0, from != 0}
	if g.ahead {
		q.awaitPrevious(ctx, g, keys, from)
	} else {
		q.awaitIndex(ctx, index)
	}
	return g
}

// awaitIndex waits until this node has applied an entry, or ctx is done.
func (q *Queues) awaitIndex(ctx context.Context, index uint64) {
	_, _ = q.env.Applied.Await(ctx, func(s fsm.State) bool { return s.Index >= index }) // a stale tree only causes a conflict
}

// release ends a turn that the leader has not seen end.
func (q *Queues) release(ctx context.Context, g grant) {
	if g.leader == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxHold)
	defer cancel()
	_, _ = q.env.Peers.Call(ctx, g.leader, peer.KindEndTurn, peer.EncodeNumbers(g.id)) // otherwise the turn times out
}
