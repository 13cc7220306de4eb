package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/names"
)

// A member that has lost its disk knows only the addresses in its configuration, and the cluster may
// have left those behind. So a cluster whose membership has changed looks for its members: it sends
// an announcement to each one that does not respond with the cluster's identity. A receiver without
// a log learns that the cluster exists, and where. A receiver that has bootstrapped a second cluster
// stops (see supersede.go). Announcements are guest requests, because the transport does not connect
// members that have different identities.

// announcement is the request of KindAnnounce. The response is the receiver's origin.
type announcement struct {
	// To is the ID of the intended receiver. Any other node ignores the announcement.
	To string `json:"to"`
	// Superseded is set by a member of the receiver's cluster, which passes on an older cluster's
	// announcement before it stops.
	Superseded bool `json:"superseded,omitempty"`
	origin
}

func (s *Starter) announceInterval() time.Duration { return min(s.ElectionTimeout, time.Second) }

// Announce sends announcements until ctx is done. It only waits while the membership is unchanged,
// because a member without a log then finds all the others by itself.
//
// Rounds overlap. A dial to a machine that is down hangs, and is not retried in time when the machine returns.
func (s *Starter) Announce(ctx context.Context) {
	for ctx.Err() == nil {
		// Raft adopts a snapshot's configuration only after that is reported as committed.
		committed, _, reconfigured := s.Members.Committed()
		if !s.hasChanged(committed) && !s.hasChanged(s.Members.Latest()) {
			select {
			case <-reconfigured:
			case <-ctx.Done():
			}
			continue
		}
		for _, id := range s.audience() {
			s.Tasks.Go(func(ctx context.Context) { s.lookAfter(ctx, id) })
		}
		ctxutil.Sleep(ctx, s.announceInterval())
	}
}

// announceRounds is the timeout of an announcement, in intervals.
const announceRounds = 5

// lookAfter sends an announcement to a node, unless that promptly responds with this cluster's
// identity. That question uses the existing connection, and so is much cheaper. In a cluster without
// an identity, a node's term shows that it has a log.
func (s *Starter) lookAfter(ctx context.Context, id string) {
	asking, cancel := context.WithTimeout(ctx, s.announceInterval()/2)
	defer cancel()
	own, kind := s.BootID.Get(), peer.KindIdentity
	if own == "" {
		kind = peer.KindTerm
	}
	if response, err := s.Peers.Call(asking, id, kind, nil); err == nil && (own == "" || string(response) == own) {
		return
	}
	ctx, cancel = context.WithTimeout(ctx, announceRounds*s.announceInterval())
	defer cancel()
	if found, err := s.announce(ctx, announcement{To: id, origin: s.describe()}); err == nil && s.BootID.Conflicts(found.Identity) {
		s.reportRival(found)
	}
}

// audience returns the nodes that this member looks after. Only initial members can bootstrap, so
// every member looks after those, in case the leader cannot reach them. The leader, or every member
// while there is none, adds the other members. It also adds the removed initial members if those
// could bootstrap among themselves.
func (s *Starter) audience() []string {
	members := membership.IDs(s.Members.Latest())
	ids := slices.DeleteFunc(slices.Clone(s.initial), func(id string) bool { return !slices.Contains(members, id) })
	if leader := s.Raft.Leader(); leader == "" || leader == s.Self {
		if removed := len(s.initial) - len(ids); removed > len(s.initial)/2 {
			ids = slices.Clone(s.initial)
		}
		ids = slices.Compact(slices.Sorted(slices.Values(append(ids, members...))))
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == s.Self })
}

func (s *Starter) announce(ctx context.Context, a announcement) (origin, error) {
	body, err := json.Marshal(a)
	if err != nil {
		return origin{}, err
	}
	// An announcement can stop its receiver.
	return s.atAnyAddress(names.RequireFresh(ctx), a.To, peer.KindAnnounce, body)
}

// ServeAnnouncement handles an announcement.
func (s *Starter) ServeAnnouncement(ctx context.Context, from string, body []byte) ([]byte, error) {
	var a announcement
	if err := json.Unmarshal(body, &a); err != nil {
		return nil, err
	}
	switch {
	case a.To != s.Self || a.ClusterID != s.clusterID:
		return json.Marshal(origin{})
	case !slices.Contains(a.Members, from) && !(a.Superseded && s.Members.Has(from)):
		return nil, errors.New("only a member can announce a cluster")
	case s.BootID.Conflicts(a.Identity):
		s.meetRival(ctx, from, a)
	default:
		s.learn(a.origin)
	}
	return json.Marshal(s.describe())
}

// keyInitialAddresses is the stable store key for the last known addresses of the initial members,
// as a JSON object. The log forgets the address of a removed member.
var keyInitialAddresses = []byte("InitialAddresses")

// KeepInitialAddresses remembers the addresses of the initial members across their removal and
// across restarts, until ctx is done. It writes to the stable store.
func (s *Starter) KeepInitialAddresses(ctx context.Context) {
	stored := make(map[string]string)
	encoded, err := s.Stores.Stable().Get(keyInitialAddresses)
	if err == nil && len(encoded) > 0 {
		err = json.Unmarshal(encoded, &stored)
	}
	for err == nil {
		configuration, _, changed := s.Members.Committed()
		if s.hasChanged(configuration) && s.CheckDisk() == nil {
			if stored, err = s.updateInitialAddresses(stored); err != nil {
				break
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	s.Tasks.Fail(err)
}

// updateInitialAddresses returns stored with the current addresses, and persists any difference.
func (s *Starter) updateInitialAddresses(stored map[string]string) (map[string]string, error) {
	current := maps.Clone(stored)
	for _, id := range s.initial {
		if address, known := s.Members.Address(id); known && (s.Members.Has(id) || stored[id] == "") {
			current[id] = address
		} else if stored[id] != "" {
			s.Members.LearnAddresses(map[string]string{id: stored[id]})
		}
	}
	if maps.Equal(current, stored) {
		return stored, nil
	}
	encoded, err := json.Marshal(current)
	if err == nil {
		err = s.Stores.Stable().Set(keyInitialAddresses, encoded)
	}
	return current, err
}
