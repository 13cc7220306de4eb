package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// flatRecord creates the kind of item that fills a cluster during an upgrade.
const flatRecord = `{"create":"full.items","value":{"id":1,"name":"Anna","email":"anna@example.com","age":30,"city":"Oslo","plan":"pro","admin":false,"score":0.5}}`

// status is the part of a node's status that an upgrade run uses.
type status struct {
	Level      int
	KnownLevel int `json:"known_level"`
	Memory     struct{ State, Limit int64 }
}

// runStages upgrades one member at a time. It calls stage before the first upgrade and after each, once the
// member that was upgraded last is the leader.
func runStages(ctx context.Context, cluster *nodes.Cluster, stage func(ctx context.Context, r *run, leader string, upgraded int) error) (_ Result, err error) {
	transport := &http.Transport{MaxIdleConnsPerHost: 32}
	defer transport.CloseIdleConnections()
	r := &run{cluster: cluster, transport: transport}
	r.reset()
	r.monitor(ctx, func(ctx context.Context) {
		for upgraded := 0; upgraded <= len(r.ids) && err == nil; upgraded++ {
			leader := r.ids[max(upgraded-1, 0)]
			if upgraded > 0 {
				if err = cluster.Kill(leader); err == nil {
					err = cluster.Install(leader, true)
				}
			}
			if err == nil {
				err = r.startWithLeader(ctx, leader)
			}
			if err == nil {
				err = stage(ctx, r, leader, upgraded)
			}
		}
	})
	if len(r.result.Violations) > 0 {
		return r.result, ctx.Err() // a member that has died also makes the stage fail
	}
	return r.result, err
}

// pollInterval is the time between two attempts to see or make a change in the cluster.
const pollInterval = 200 * time.Millisecond

// startWithLeader starts the members that are not running, and transfers the leadership.
func (r *run) startWithLeader(ctx context.Context, leader string) error {
	if err := r.start(ctx); err != nil {
		return err
	}
	transfer := request{node: leader, method: "PATCH", target: "/v1/members/" + leader, body: `{"leader":true}`}
	for began := time.Now(); ; {
		got := r.exchange(ctx, transfer) // it fails until a restarted member has caught up
		if got.ok() {
			break
		} else if time.Since(began) > serveTimeout || !wait.For(ctx, pollInterval) {
			return fmt.Errorf("making %s the leader: %v", leader, got)
		}
	}
	// The leader learns the budgets when it is elected, and raises the feature level within a second.
	wait.For(ctx, 2*time.Second)
	return nil
}

// fillQuickly writes records from four clients until each gets a rejection.
func (r *run) fillQuickly(ctx context.Context, node string) {
	req := transaction(repeat(100, flatRecord)).to(node)
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for accepted := true; accepted; {
				accepted = r.retry(ctx, "filling", req).ok()
			}
		})
	}
	clients.Wait()
}

// checkFull compares the size of a full cluster's state with the limit, as each member reports them. A member of
// the older release reports its own count, so it is an independent witness.
func (r *run) checkFull(ctx context.Context) error {
	var fullest float64
	for _, id := range r.ids {
		r.retry(ctx, "catching up", get("/v1/children?limit=0&read=linearizable").to(id))
		s, err := r.statusOf(ctx, id)
		if err != nil {
			return err
		}
		m := s.Memory
		fullest = max(fullest, float64(m.State)/float64(m.Limit))
		if m.State > m.Limit+m.Limit/16 {
			r.violate("no member exceeds its memory limit", "member %s holds %d bytes; want at most its limit of %d", id, m.State, m.Limit)
		}
	}
	if fullest < 0.8 {
		r.violate("a write is rejected only if some member is nearly full", "the fullest member is at %.0f%% of its limit; want at least 80%%", 100*fullest)
	}
	return nil
}

// statusOf returns a node's status.
func (r *run) statusOf(ctx context.Context, id string) (s status, _ error) {
	opened, err := r.open(ctx, get("/v1/status").to(id), nil)
	if err == nil {
		defer opened.Body.Close()
		err = json.NewDecoder(opened.Body).Decode(&s)
	}
	if err != nil {
		return s, fmt.Errorf("status of node %s: %w", id, err)
	}
	return s, nil
}
