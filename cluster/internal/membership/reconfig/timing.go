package reconfig

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/tree"
)

const (
	// sampleInterval is how often the leader polls the members' timings, and windowLength for how long it keeps them.
	sampleInterval, windowLength = time.Second, 30 * time.Second
	// slowFlushShare is the part of the election timeout from which a flush makes the leader take samples.
	slowFlushShare = 3
	// pollWakeUps bounds how often a poll waits for the leader's CPU.
	pollWakeUps = 8
)

// timingRequest is the request of peer.KindTiming.
type timingRequest struct {
	// Voters are the members to which the receiver measures its round trips.
	Voters []string `json:"voters"`
	// Probe makes an idle receiver write to its disk, for a later response.
	Probe bool `json:"probe,omitempty"`
	// Fresh makes the receiver time a write for this response. It fails if that is too slow for any election.
	Fresh bool `json:"fresh,omitempty"`
}

// samples returns the current window, which is empty unless this node leads.
func (m *Manager) samples() window {
	if w := m.window.Load(); w != nil {
		return w.since(time.Now().Add(-windowLength))
	}
	return nil
}

// runSampler fills the window while this node leads, until ctx is done. It polls only if a move is conceivable,
// so a healthy cluster without leader zones, or an idle one, has no further traffic.
func (m *Manager) runSampler(ctx context.Context) {
	var previous uint64
	// slowAt is when this leader was last slow enough to be outrun. Polling continues for a window's length
	// after that, so that the window also has the times in which the leader was fast.
	var slowAt time.Time
	for lifecycle.AwaitTick(ctx, sampleInterval) {
		if leader, _, changed := m.Leaders.Current(); leader != m.Self {
			m.window.Store(nil)
			slowAt = time.Time{}
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		last, flush, delay := m.Raft.LastIndex(), m.Disk.LatestWrite(false), m.Scheduling.Delay()
		writing := last != previous
		previous = last
		if len(m.Members.Voters()) < 2 {
			continue
		}
		slowDisk, busy := clearlyShorter(0, flush, keepPause), clearlyShorter(0, leaderWakeUps*delay, keepPause)
		if busy || writing && slowDisk {
			slowAt = time.Now()
		}
		// Without writes, a slow flush may be long past.
		probe := m.preference.outranked() || flush > m.ElectionTimeout/slowFlushShare || busy && slowDisk
		if probe || writing && m.listed() || time.Since(slowAt) < windowLength && (writing || !slowDisk) {
			polling, cancel := context.WithTimeout(ctx, m.HeartbeatTimeout+min(pollWakeUps*delay, 3*m.HeartbeatTimeout))
			w := append(slices.Clip(m.samples()), m.takeSample(polling, membership.IDs(m.Members.Latest()), timingRequest{Probe: probe}))
			cancel()
			m.window.Store(&w)
		}
	}
}

// takeSample polls those of the members that respond to heartbeats, until all have responded or ctx is done.
func (m *Manager) takeSample(ctx context.Context, members []string, request timingRequest) sample {
	return m.poll(ctx, slices.DeleteFunc(slices.Clone(members), func(id string) bool {
		return id != m.Self && time.Since(m.Followers.LastContact(id)) > m.HeartbeatTimeout
	}), request)
}

// poll asks the members for their timings, until all have responded or ctx is done.
func (m *Manager) poll(ctx context.Context, members []string, request timingRequest) sample {
	s := sample{at: time.Now(), voters: m.Members.Voters(), members: map[string]timing{}}
	request.Voters = slices.DeleteFunc(slices.Clone(s.voters), func(id string) bool { return !slices.Contains(members, id) })
	body, _ := json.Marshal(request) // strings and booleans always marshal
	var mu sync.Mutex
	var polls sync.WaitGroup
	for _, id := range members {
		polls.Go(func() {
			var t timing
			response, err := m.Peers.Call(ctx, id, peer.KindTiming, body)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && json.Unmarshal(response, &t) == nil {
				s.members[id] = t
				m.pause.adopt(t.Pause, time.Now())
			}
		})
	}
	polls.Wait()
	return s
}

// ownTiming returns this node's timing without the round trips. See timingRequest for probe.
func (m *Manager) ownTiming(probe bool) timing {
	now := time.Now()
	return timing{
		Flush: m.Disk.LatestWrite(probe), Writes: m.OwnWrites(), Declines: m.preference.declines(m.leaderZones(), now), Pause: m.pause.get(now),
		Delay: m.Scheduling.Delay(),
	}
}

// ServeTiming responds with this node's timing. It fails if this node cannot store entries.
func (m *Manager) ServeTiming(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var request timingRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, fmt.Errorf("%w: request for timings: %w", tree.ErrCorrupt, err)
	}
	if err := m.CheckDisk(); err != nil {
		return nil, err
	}
	own := m.ownTiming(request.Probe)
	if request.Fresh {
		limit := slowestFlushTimeouts * m.ElectionTimeout
		var err error
		if own.Flush, err = m.timeVoteWrite(ctx, limit); err != nil {
			return nil, err
		}
		if own.Flush >= limit {
			return nil, fmt.Errorf("a disk write takes %v or more", limit)
		}
	}
	own.RoundTrips = m.timeRoundTrips(ctx, request.Voters)
	return json.Marshal(own)
}

// timeRoundTrips returns the round-trip time to each of the given voters that responds within half of the heartbeat timeout.
func (m *Manager) timeRoundTrips(ctx context.Context, voters []string) map[string]time.Duration {
	ctx, cancel := context.WithTimeout(ctx, m.HeartbeatTimeout/2)
	defer cancel()
	others := slices.DeleteFunc(m.Members.Voters(), func(id string) bool { return id == m.Self || !slices.Contains(voters, id) })
	times, _ := peer.All(ctx, m.Peers, others, func(ctx context.Context, id string) time.Duration {
		began := time.Now()
		if _, err := m.Peers.Call(ctx, id, peer.KindTerm, nil); err != nil {
			return never
		}
		return time.Since(began)
	})
	roundTrips := map[string]time.Duration{}
	for i, took := range times {
		if took != never {
			roundTrips[others[i]] = took
		}
	}
	return roundTrips
}
