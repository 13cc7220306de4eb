package raftcheck

import (
	"math"
	"slices"

	"github.com/hashicorp/raft"
)

// quorums computes the highest index that every later leader must have, from the disks alone. An entry is
// that safe once a quorum has flushed it, or a later entry, in the term of that entry (section 5.4.2 of the Raft
// paper). No node needs to know that, so a follower may commit an entry before its leader does.
type quorums struct {
	// terms has the terms whose election was observed.
	terms map[uint64]*termCopies
	safe  uint64
	// incomplete is set if a member may store entries unobserved.
	incomplete bool
}

// termCopies records which disks have had the entries of one term.
type termCopies struct {
	// configurations are those that the leader has used, oldest first.
	configurations []configuration
	// flushed has each node's last entry of this term that it flushed during this term. The loss of a disk
	// does not lower it, because that does not undo a commit.
	flushed map[string]uint64
}

type configuration struct {
	voters []string
	// until is the index of the entry that replaced the configuration. Its quorums commit no later entry.
	until uint64
}

func (q *quorums) elected(term uint64, latest raft.Configuration) {
	if q.terms == nil {
		q.terms = map[uint64]*termCopies{}
	}
	q.terms[term] = &termCopies{flushed: map[string]uint64{}}
	q.terms[term].add(latest)
}

// reconfigured records a configuration that the leader of at.term has appended.
func (q *quorums) reconfigured(at position, latest raft.Configuration) {
	t := q.terms[at.term]
	t.configurations[len(t.configurations)-1].until = at.index
	t.add(latest)
	q.safe = max(q.safe, t.committed())
}

func (q *quorums) flushed(node string, at position) {
	if t := q.terms[at.term]; t != nil && at.index > t.flushed[node] {
		t.flushed[node] = at.index
		q.safe = max(q.safe, t.committed())
	}
}

// allows reports whether a node may commit an entry. It is true if the checker has seen too little to tell.
func (q *quorums) allows(at position) bool {
	t := q.terms[at.term]
	return at.index <= q.safe || q.incomplete || t == nil || len(t.configurations[0].voters) == 0
}

func (t *termCopies) add(latest raft.Configuration) {
	added := configuration{until: math.MaxUint64}
	for _, server := range latest.Servers {
		if server.Suffrage == raft.Voter {
			added.voters = append(added.voters, string(server.ID))
		}
	}
	t.configurations = append(t.configurations, added)
}

// committed returns the last entry of the term that a quorum has flushed, or 0.
func (t *termCopies) committed() (index uint64) {
	for _, c := range t.configurations {
		var copies []uint64
		for _, voter := range c.voters {
			copies = append(copies, min(t.flushed[voter], c.until))
		}
		if len(copies) > 0 {
			slices.Sort(copies)
			index = max(index, copies[(len(copies)-1)/2])
		}
	}
	return index
}

// AllowUnobserved turns the rule DurableCommits off. Call it before a member of the cluster starts without Observe.
func (c *Checker) AllowUnobserved() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quorums.incomplete = true
}

// countFlushed records that the node's disk has its log up to index last.
func (p *process) countFlushed(last uint64) {
	index := min(last, p.appended.index)
	if p.log[index].term == p.appended.term {
		p.checker.quorums.flushed(p.node, position{index, p.appended.term})
	}
}

// checkDurable checks an entry that the node has just committed.
func (p *process) checkDurable(at position) {
	c := p.checker
	if c.quorums.allows(at) {
		return
	}
	for _, other := range c.processes { // a leader's flush is no event
		other.countFlushed(other.poll().flushed)
	}
	if !c.quorums.allows(at) {
		t := c.quorums.terms[at.term]
		c.report(DurableCommits, "node %s committed entry %d of term %d in term %d; expected none beyond %d, because the voters of the entry's term are %v and its last flushed entries are %v",
			p.node, at.index, at.term, p.seen.term, c.quorums.safe, t.configurations[len(t.configurations)-1].voters, t.flushed)
	}
}
