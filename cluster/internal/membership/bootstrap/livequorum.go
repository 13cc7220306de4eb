package bootstrap

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
)

// A node stops for another cluster only if that cluster has shown a live quorum. A list of voters
// shows nothing, because it may come from the last disk of a lost cluster. Nor does one report of a
// leader, which a machine also gives when it resumes from a suspension.

// showsQuorum reports whether the cluster that the node id has just described as rival has a live
// quorum. It blocks for up to the election timeout.
func (s *Starter) showsQuorum(ctx context.Context, id string, rival origin) bool {
	return s.rivalLeaders.record(id, rival, s.ElectionTimeout) || s.votersRespond(ctx, rival)
}

// votersRespond reports whether a quorum of rival's voters responds, with its identity and its voters.
func (s *Starter) votersRespond(ctx context.Context, rival origin) bool {
	ctx, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
	defer cancel()
	absent := errors.New("the voter does not respond with this cluster and configuration")
	return s.Peers.Quorum(ctx, rival.Voters, func(ctx context.Context, id string) error {
		for _, address := range slices.Compact([]string{rival.Addresses[id], s.PeerList[id]}) {
			if membership.CheckAddress(address) != nil {
				continue
			}
			if found, _ := s.askOrigin(ctx, id, address); found.Bootstrapped && found.sameCluster(rival) && slices.Equal(found.Voters, rival.Voters) {
				return nil
			}
		}
		return absent
	}) == nil
}

func (o origin) sameCluster(other origin) bool {
	return o.ClusterID == other.ClusterID && o.Identity == other.Identity
}

// lastingLeader is the number of election timeouts for which a reported leader proves a quorum that
// this node cannot reach itself. Without a quorum, a leader steps down and is forgotten within four.
const lastingLeader = 10

// leaderReports tracks for how long nodes of other clusters have reported a leader.
type leaderReports struct {
	mu     sync.Mutex
	byNode map[string]leaderReport
}

// leaderReport is an uninterrupted series of one node's reports.
type leaderReport struct {
	cluster     origin
	first, last time.Time
}

// record adds a report of the node id, and returns whether its leader has lasted for lastingLeader.
func (l *leaderReports) record(id string, rival origin, electionTimeout time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !rival.HasLeader {
		delete(l.byNode, id)
		return false
	}
	// The slowest source of reports is WatchRival, each of whose rounds may wait for several timeouts.
	series, now, longestGap := l.byNode[id], time.Now(), rivalCheckInterval+4*electionTimeout
	if !series.cluster.sameCluster(rival) || now.Sub(series.last) > longestGap {
		series = leaderReport{cluster: rival, first: now}
	}
	if series.last = now; l.byNode == nil {
		l.byNode = make(map[string]leaderReport)
	}
	l.byNode[id] = series
	return now.Sub(series.first) >= lastingLeader*electionTimeout
}

// anyShowsQuorum calls showsQuorum concurrently for the origins of several nodes, by ID.
func (s *Starter) anyShowsQuorum(ctx context.Context, rivals map[string]origin) bool {
	shown, _ := peer.All(ctx, s.Peers, slices.Sorted(maps.Keys(rivals)), func(ctx context.Context, id string) bool {
		return s.showsQuorum(ctx, id, rivals[id])
	})
	return slices.Contains(shown, true)
}
