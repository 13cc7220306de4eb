package overload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

// limit is one way to fill the cluster.
type limit struct {
	name string
	// quota has the fields of a quota on the item "full", or is empty for the memory limit.
	quota string
	// item has the operations that add one item below "full".
	item string
}

const (
	newItem = `{"create":"full.items","value":1}`
	// taskValue has the layout of a task of a recipe.Queue.
	taskValue = `{"value":{"to":"anna","cc":[1,2,3,4,5,6]},"deliveries":0}`
	newTask   = `{"create":"full.tasks","value":` + taskValue + `}`

	// queuePath is the queue that is drained at each limit. The reasons of its queuedTasks take more
	// than the room beyond a quota.
	queuePath   = "full.queue"
	queuedTasks = 800
)

// limits share the item "full" with a queue and a lock, so that a quota covers both.
var limits = []limit{
	{"memory, with plain items", "", `{"create":"full.items","value":[1,2,3,4,5,6,7,8,9]}`},
	{"memory, with TTL items", "", newItem + `,{"expire":"","ttl":"24h"}`},
	{"memory, with keep-while items", "", newItem + `,{"keep-while":"","keeper":"small"}`},
	{"memory, with records", "", newTask},
	{"quota of items", `,"items":3000`, `{"create":"` + queuePath + `.tasks","value":` + taskValue + `}`},
	{"quota of bytes", `,"bytes":200000`, newItem + `,{"expire":"","ttl":"24h"}`},
}

// runCycles runs the readers and the small writes for the given time. Beside them, it
// takes the cluster to each limit in turn.
func (r *run) runCycles(ctx context.Context, duration time.Duration) {
	r.revision.Store(r.retry(ctx, "setup", put("small", "0").to(r.ids[0])).revision())
	loading, stop := context.WithTimeout(ctx, duration)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	random := rand.New(rand.NewPCG(r.seed, 0))
	clients.Go(func() { r.writeSmall(loading) })
	r.startClients(loading, &clients, random, 6, false)
	for {
		for _, i := range random.Perm(len(limits)) {
			if !r.runCycle(ctx, loading, random, limits[i]) {
				return
			}
		}
	}
}

func (r *run) startClients(ctx context.Context, clients *sync.WaitGroup, random *rand.Rand, n int, writes bool) {
	for range n {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		clients.Go(func() { r.runClient(ctx, own, writes) })
	}
}

// runCycle loads data, runs the writers, fills the cluster to a limit and drains it. It
// reports whether the run continues. The last cycle leaves its data for the restart.
func (r *run) runCycle(ctx, loading context.Context, random *rand.Rand, l limit) bool {
	node := pick(random, r.ids...)
	r.retry(loading, "setup", request{node: node, method: "PUT", target: "/v1/quotas", body: `{"path":"full"` + l.quota + `}`})
	if !r.putTasks(loading, r.instance, queuePath, queuedTasks) {
		return false
	}
	for _, req := range dataset(random) {
		r.retry(loading, "setup", req.to(node))
	}

	writing, stop := context.WithCancel(loading)
	var writers sync.WaitGroup
	r.startClients(writing, &writers, random, 3, true)
	wait.For(loading, time.Duration(3+random.IntN(12))*time.Second)
	defer r.begin("at the limit (" + l.name + ") on " + node)()
	r.fill(loading, node, repeat(1000, l.item))
	// The writers also remove data, so the cluster stays full only without them.
	stop()
	writers.Wait()
	if random.IntN(3) == 0 && loading.Err() == nil {
		r.restore(ctx, pick(random, r.ids...), node)
	}
	if r.fill(loading, node, repeat(1000, l.item), repeat(30, l.item), l.item, newItem) {
		r.result.Limits[l.name]++
		r.coordinate(ctx, node, l)
		r.drainQueue(ctx, queuePath, queuedTasks, l)
	}
	return loading.Err() == nil && r.drain(ctx, node, l)
}

// fill repeats each transaction until a limit rejects it, and reports whether the last one
// was rejected. It gives up at about 500 MB, because the nodes may have no memory limit.
func (r *run) fill(ctx context.Context, node string, batches ...string) bool {
	for _, batch := range batches {
		req, got := transaction(batch).to(node), response{status: http.StatusOK}
		for n := 0; n < 250 && got.ok(); n++ {
			got = r.retry(ctx, "filling", req)
		}
		if got.status != http.StatusInsufficientStorage {
			return false
		}
	}
	return true
}

// restore replaces the state with a new backup, which undoes the small writes in between.
func (r *run) restore(ctx context.Context, from, to string) {
	defer r.begin("restore on " + to)()
	endsIn := func(d time.Duration) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.restoredBy = time.Now().Add(d)
	}
	endsIn(2 * serveTimeout)
	got := r.send(ctx, "restores", request{node: to, method: "POST", target: "/v1/restore?timeout=1m", backupOf: from})
	if got.status != 0 && got.status != http.StatusGatewayTimeout {
		endsIn(0) // the outcome is known
	}
}

// coordinate takes a lock with hand-written requests.
func (r *run) coordinate(ctx context.Context, node string, l limit) {
	step := func(name string, req request) (token int64, ok bool) {
		got := r.retry(ctx, "locks and tasks at a limit", req.to(node))
		// After a retry, a conflict can come from the first attempt or from an expired lease.
		if !got.ok() && !got.retryable() && (!got.retried || got.status == http.StatusInsufficientStorage) {
			r.violate(consumersWork, "%s at the limit (%s) got %v; want success", name, l.name, got)
		}
		return got.revision(), got.ok()
	}
	ifHeld := func(path string, token int64, operations string) request {
		return post("/v1/transaction", fmt.Sprintf(`{"if":[{"held":%q,"token":%d}],"then":[%s]}`, path, token, operations))
	}
	if token, ok := step("taking a lock", post("/v1/state/full/lock/K?ttl=1m&delete-empty-parent=true", "true")); ok {
		step("refreshing a lock", ifHeld("full.lock.K", token, `{"expire":"full.lock.K","ttl":"1m"}`))
		defer step("releasing a lock", ifHeld("full.lock.K", token, `{"remove":"full.lock.K"}`))
	}
}

// drain removes all data, and reports whether writes then resume.
func (r *run) drain(ctx context.Context, node string, l limit) bool {
	const guarantee = "a full cluster can be drained"
	probe := transaction(l.item + `,{"set":"data.probe","value":` + text(256<<10) + `}`).to(node)
	for began, removed := time.Now(), time.Now(); ; {
		// On-leave operations and abandoned writes can add data after a removal.
		for _, path := range []string{"full", "data", "couch"} {
			got := r.retry(ctx, "draining", remove(path).to(node))
			if got.ok() || got.retried {
				removed = time.Now()
			}
			if !got.ok() && got.status != http.StatusNotFound {
				if !got.retryable() {
					r.violate(guarantee, "removing %q got %v; want status 200", path, got)
				}
				return false
			}
		}
		got := r.send(ctx, "writes after draining", probe)
		r.mu.Lock()
		if delay := time.Since(removed); delay > r.result.LongestResume {
			r.result.LongestResume, r.result.ResumeDuring = delay, r.runningLocked()
		}
		r.mu.Unlock()
		if got.ok() || !wait.For(ctx, 50*time.Millisecond) {
			return got.ok()
		}
		if time.Since(began) > serveTimeout {
			r.violate(guarantee, "%v after all data was removed, a write got %v; want status 200", serveTimeout, got)
			return false
		}
	}
}
