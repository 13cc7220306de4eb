package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// The guarantees that only an upgrade checks.
const (
	// Overfilled is broken by a member that holds more than its own memory limit.
	Overfilled = "no member exceeds its memory limit"
	underused  = "a write is rejected only if some member is nearly full"
)

const flatFields = `"id":1,"name":"Anna","email":"anna@example.com","age":30,"city":"Oslo","plan":"pro","admin":false`

// shapes are the kinds of items whose size differs between releases.
var shapes = []limit{
	{"flat records", "", `{"create":"full.items","value":{` + flatFields + `,"score":0.5}}`},
	{"nested records", "", `{"create":"full.items","value":{` + flatFields + `,"home":{"zip":150,"street":"Storgata"},"tags":["a","b"]}}`},
	ttlItems,
}

var ttlItems = limit{"TTL items", "", newItem + `,{"expire":"","ttl":"24h"}`}

// freesLeasesFrom is the feature level from which a removal frees leases. Below it, a cluster that is
// full of ttlItems cannot be drained.
const freesLeasesFrom = 4

// declaresFrom is the feature level from which only a write that declares its recipe gets room at a limit.
const declaresFrom = 5

// status is the part of a node's status that an upgrade run uses.
type status struct {
	Level  int
	Memory struct{ State, Limit int64 }
}

// RunUpgrade starts the members of cluster with the older release, and upgrades one at a time. Before the
// first upgrade and after each, it fills the cluster with each of the shapes through the member that
// was upgraded last, which leads. It then checks the members' own figures, coordinates, and drains the
// cluster. It blocks until that is done. An error means that the run could not be made.
func RunUpgrade(ctx context.Context, cluster *nodes.Cluster) (Result, error) {
	return runStages(ctx, cluster, func(ctx context.Context, r *run, leader string, upgraded int) error {
		return r.fillStage(ctx, leader, upgraded)
	})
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

// fillStage takes the cluster to its limit with each shape.
func (r *run) fillStage(ctx context.Context, leader string, upgraded int) error {
	s, err := r.statusOf(ctx, leader)
	if err != nil {
		return err
	}
	for _, shape := range shapes {
		if shape == ttlItems && s.Level < freesLeasesFrom {
			continue
		}
		stage := fmt.Sprintf("%d of %d members upgraded, %s", upgraded, len(r.ids), shape.name)
		end := r.begin(stage)
		var tasks struct{ Results []string }
		_ = json.Unmarshal(r.retry(ctx, "setup", transaction(repeat(3, newTask)).to(leader)).body, &tasks) // an error has no results
		accepted := r.fillQuickly(ctx, leader, shape)
		share, err := r.checkMembers(ctx, upgraded)
		if err != nil {
			return err
		}
		r.result.Stages = append(r.result.Stages, fmt.Sprintf("%s: %d accepted, and the fullest member is at %.0f%% of its limit", stage, accepted, 100*share))
		if s.Level >= declaresFrom {
			tasks.Results = nil // no instance of an older release is left to claim them
		}
		r.coordinate(ctx, leader, shape, tasks.Results)
		drained := r.drain(ctx, leader, shape)
		if end(); !drained {
			return fmt.Errorf("%s: the cluster was not drained", stage)
		}
	}
	return nil
}

// fillQuickly writes from four clients until each gets a rejection, and returns the number of accepted items.
func (r *run) fillQuickly(ctx context.Context, node string, shape limit) int64 {
	const batch = 100
	req := transaction(repeat(batch, shape.item)).to(node)
	var accepted atomic.Int64
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for r.retry(ctx, "filling", req).ok() {
				accepted.Add(batch)
			}
		})
	}
	clients.Wait()
	return accepted.Load()
}

// checkMembers compares the size of the state with the limit as each member reports them, and returns the
// largest ratio. A member of the older release reports its own count, so it is an independent witness.
// Without upgraded members there is nothing to blame on this build, and the figure is only for comparison.
func (r *run) checkMembers(ctx context.Context, upgraded int) (fullest float64, _ error) {
	for _, id := range r.ids {
		r.retry(ctx, "catching up", get("/v1/state/small?read=linearizable").to(id))
		s, err := r.statusOf(ctx, id)
		if err != nil {
			return 0, err
		}
		m := s.Memory
		if fullest = max(fullest, float64(m.State)/float64(m.Limit)); upgraded > 0 && m.State > m.Limit+m.Limit/16 {
			r.violate(Overfilled, "member %s holds %d bytes; want at most its limit of %d", id, m.State, m.Limit)
		}
	}
	if upgraded > 0 && fullest < 0.8 {
		r.violate(underused, "the fullest member is at %.0f%% of its limit; want at least 80%%", 100*fullest)
	}
	return fullest, nil
}

// statusOf returns a node's status. It fails for a node without a memory limit, which would fill the machine.
func (r *run) statusOf(ctx context.Context, id string) (s status, _ error) {
	opened, err := r.open(ctx, get("/v1/status").to(id), nil)
	if err == nil {
		defer opened.Body.Close()
		err = json.NewDecoder(opened.Body).Decode(&s)
	}
	if err != nil {
		return s, fmt.Errorf("status of node %s: %w", id, err)
	}
	if s.Memory.Limit == 0 {
		return s, fmt.Errorf("node %s reports no memory limit, which the first release lacks", id)
	}
	return s, nil
}
