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
	// surveyGap is the time between two surveys, which a member that has just become ready gets to call Work.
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
	host, node := q.host(), unwrapped(q.node)
	voters := slices.DeleteFunc(node.Members(), func(m cluster.Member) bool { return !m.Voter })
	spare := (len(voters) - 1) / 2
	if spare == 0 || !slices.ContainsFunc(voters, func(m cluster.Member) bool { return m.Self }) {
		return false
	}
	workers := queuelayout.WorkersOf(host.Listed(q.path))
	slot := q.claimer().slot
	safe := func(m cluster.Member) bool {
		precedes := m.ID < host.ID && slices.ContainsFunc(workers, func(w queuelayout.Worker) bool { return w.Node == m.ID })
		return m.Self || !precedes && slot.members.ready(node, m.ID, slot.created.Add(crashBackoff))
	}
	return len(slices.DeleteFunc(voters, safe)) >= spare
}

// memberHealth distinguishes a member that does not call Work from one that has crashed. Neither is listed as a worker.
type memberHealth struct {
	polling sync.Once

	mu sync.Mutex
	// confirmed has the members that were ready in both of the last two surveys.
	confirmed map[string]bool
}

// ready reports whether a member is known to be ready. The first call starts a poll that lasts until end. A poll on
// demand would starve the job, because a busy node asks only between two jobs, when the last result is too old.
func (h *memberHealth) ready(node *cluster.Node, id string, end time.Time) bool {
	h.polling.Do(func() { go h.poll(node, end) })
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.confirmed[id]
}

// poll keeps confirmed current until end, or until the node stops.
func (h *memberHealth) poll(node *cluster.Node, end time.Time) {
	wasReady := map[string]bool{}
	for time.Now().Before(end) {
		confirmed := map[string]bool{}
		for _, m := range node.Survey(context.Background()) {
			confirmed[m.ID], wasReady[m.ID] = m.Ready && wasReady[m.ID], m.Ready
		}
		h.mu.Lock()
		h.confirmed = confirmed
		h.mu.Unlock()
		select {
		case <-time.After(surveyGap):
		case <-node.Done():
			return
		}
	}
}
