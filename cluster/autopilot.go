package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// The leader keeps up the number of voters: members that are ready get the votes
// that are missing, and that of a voter that is dead for long goes to one of them.
// One change is made at a time, and none that the rules of step.go refuse. That is why
// this is not hashicorp/raft-autopilot, whose ideas it follows: that changes the engine's
// configuration by itself, past those rules and the changes that people ask for.

const (
	// surveyPause is how often the leader asks all members how far they are.
	surveyPause = time.Second
	// readyFor is how long a member has to answer, and to be up to date, before it
	// gets a vote: one that comes and goes would only cost the majority. Where
	// Config.ReplaceAfter is less, that is long enough.
	readyFor = 10 * time.Second
	// readyBehind is how many entries behind a member may be that is up to date:
	// under load there are always some on their way.
	readyBehind = 256
)

// health is what the leader knows of a member. Its times are those of this node.
type health struct {
	id    string
	voter bool
	self  bool
	// asked is when this leader first asked it, and answered when it last answered,
	// zero if it never has.
	asked, answered time.Time
	// ready is since when it has no vote and would like one, has answered each time
	// and was up to date; zero if that is not so.
	ready time.Time
}

// keepVoters surveys the members while this node leads.
func (n *Node) keepVoters(ctx context.Context) {
	pause := time.NewTicker(surveyPause)
	defer pause.Stop()
	var members []health
	for {
		leader, own, changed := n.leadership.current()
		if own.term > 0 && leader == n.cfg.ID {
			members = n.survey(ctx, members)
			n.correctVoters(ctx, members)
		} else {
			members = nil
		}
		select {
		case <-pause.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// correctVoters makes the next change, if there is one to make.
func (n *Node) correctVoters(ctx context.Context, members []health) {
	next, ok := nextVoter(members, n.Settings().Voters, time.Now(), n.cfg.ReplaceAfter)
	if !ok {
		return
	}
	if _, err := n.lead(ctx, next); err != nil {
		n.log.Warn("failed to change the voters; retrying", "change", next.Action, "member", next.Member, "error", err)
	}
}

// survey asks all members at once how far they are, and adds that to what was known of
// them. It returns none when the node is closing.
func (n *Node) survey(ctx context.Context, former []health) []health {
	known := make(map[string]health)
	for _, h := range former {
		known[h.id] = h
	}
	configuration, _, _ := n.members.committed()
	goal, began := n.raft.CommitIndex(), time.Now()
	var members []health
	for _, server := range configuration.Servers {
		id := string(server.ID)
		h, ok := known[id]
		if !ok {
			h = health{id: id, self: id == n.cfg.ID, asked: began}
		}
		h.voter = server.Suffrage == raft.Voter
		members = append(members, h)
	}
	members, _ = askEach(ctx, n, members, func(ctx context.Context, h health) health {
		now, err := n.askStanding(ctx, h.id)
		return h.after(now, err, goal, time.Now())
	})
	return members
}

// after returns what is known of a member after it was asked for its standing, when
// the last committed entry was goal.
func (h health) after(now standing, err error, goal uint64, at time.Time) health {
	if err != nil {
		h.ready = time.Time{}
		return h
	}
	h.answered = at
	switch {
	case h.voter || !now.votes || now.applied+readyBehind < goal:
		h.ready = time.Time{}
	case h.ready.IsZero():
		h.ready = at
	}
	return h
}

// nextVoter returns the next change that brings the voters to the number that is
// wanted, if there is one to make.
//
// An even number of voters stands no more failures than the odd one below it, so
// that a vote that would make it even waits until there are two members for it. A
// dead voter loses its vote before another gets it: the other way round, there
// would be one more voter meanwhile, and a greater majority needed.
func nextVoter(members []health, wanted int, now time.Time, replaceAfter time.Duration) (change, bool) {
	var voters int
	var ready []string
	var dead string
	for _, m := range members {
		switch {
		case m.voter:
			voters++
			if !m.self && now.Sub(m.answered) > replaceAfter && now.Sub(m.asked) > replaceAfter {
				dead = m.id
			}
		case !m.ready.IsZero() && now.Sub(m.ready) >= min(readyFor, replaceAfter):
			ready = append(ready, m.id)
		}
	}
	slices.Sort(ready)
	switch {
	case dead != "" && (len(ready) > 0 || voters > wanted):
		return change{Action: actDemote, Member: dead}, true
	case voters < wanted && (len(ready) > 1 || len(ready) == 1 && voters%2 == 0):
		return change{Action: actPromote, Member: ready[0]}, true
	}
	return change{}, false
}
