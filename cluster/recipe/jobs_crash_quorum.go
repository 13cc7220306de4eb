package recipe

import (
	"context"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
)

// Jobs that kill several voters keep a quorum from forming, because a supervisor waits longer after each crash.
// A voter that has just started therefore takes such a job only if the quorum would survive its crash.

const (
	// backoffDeliveries is below suspectDeliveries, because a few jobs with three crashes each cause restart delays of minutes.
	backoffDeliveries = 2
	// crashBackoff is the time without a crash after which the kubelet resets a container's restart delay.
	crashBackoff = 10 * time.Minute
	// surveyGap is how long a member that has just become ready gets to call Work, and how long a survey is valid.
	surveyGap = time.Second
)

// inBackoff reports whether this node must leave a task to other nodes for now. needed returns Queue.neededForQuorum.
func (q *Queue) inBackoff(o offer, needed func() bool) bool {
	return o.unreported() >= backoffDeliveries && !q.doomed(o) && time.Since(q.claimer().slot.created) < crashBackoff && needed()
}

// neededForQuorum reports whether the quorum needs this node's vote. It does not rely on voters that are not ready, or on
// those that run the queue's jobs and have a lower ID, because they take such jobs first. With fewer than three voters,
// waiting cannot save the quorum, so the result is false.
func (q *Queue) neededForQuorum() bool {
	host := q.host()
	node, ok := host.Node.(*cluster.Node)
	if !ok {
		return false
	}
	voters := slices.DeleteFunc(node.Members(), func(m cluster.Member) bool { return !m.Voter })
	spare := (len(voters) - 1) / 2
	if spare == 0 || !slices.ContainsFunc(voters, func(m cluster.Member) bool { return m.Self }) {
		return false
	}
	queue, _ := q.node.Tree().Get(q.path)
	workers := queuelayout.WorkersOf(queue, host.Listed(q.path))
	safe := func(m cluster.Member) bool {
		precedes := m.ID < host.ID && slices.ContainsFunc(workers, func(w queuelayout.Worker) bool { return w.Node == m.ID })
		return m.Self || !precedes && q.claimer().slot.members.ready(node, m.ID)
	}
	return len(slices.DeleteFunc(voters, safe)) >= spare
}

// memberHealth distinguishes a member that does not call Work from one that has crashed. Neither is listed as a worker.
type memberHealth struct {
	mu      sync.Mutex
	polling bool
	// confirmed has the time at which each member was last ready in two surveys in a row.
	confirmed map[string]time.Time
}

// ready reports whether a member is known to be ready. If not, it starts a poll for later calls.
func (h *memberHealth) ready(node *cluster.Node, id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	ready := time.Since(h.confirmed[id]) < surveyGap
	if !ready && !h.polling {
		h.polling = true
		go h.poll(node)
	}
	return ready
}

// poll takes at most surveyGap and two election timeouts, and ends when the node stops.
func (h *memberHealth) poll(node *cluster.Node) {
	wasReady, confirmed := map[string]bool{}, map[string]time.Time{}
	for _, m := range node.Survey(context.Background()) {
		wasReady[m.ID] = m.Ready
	}
	select {
	case <-time.After(surveyGap):
	case <-node.Done():
		return
	}
	for _, m := range node.Survey(context.Background()) {
		if m.Ready && wasReady[m.ID] {
			confirmed[m.ID] = time.Now()
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.polling, h.confirmed = false, confirmed
}
