package members

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
)

// leaderRuns records which nodes are running the leader-only function.
type leaderRuns struct {
	mu      sync.Mutex
	terms   []uint64 // of every run that started
	running map[string]uint64
}

// lead returns the leader-only function for node id.
func (r *leaderRuns) lead(id string) func(context.Context, uint64) error {
	return func(ctx context.Context, term uint64) error {
		r.note(id, term)
		<-ctx.Done()
		r.note(id, 0)
		return ctx.Err()
	}
}

func (r *leaderRuns) note(id string, term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.running, id); term > 0 {
		r.terms = append(r.terms, term)
		r.running[id] = term
	}
}

// present returns the nodes that are running the function, and the term of the latest run.
func (r *leaderRuns) present() (ids []string, term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.running {
		ids = append(ids, id)
	}
	return ids, r.terms[len(r.terms)-1]
}

func TestWorkOfTheLeaderRunsOnEachLeaderInTurn(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, cancel := context.WithCancelCause(t.Context())
		work := &leaderRuns{running: make(map[string]uint64)}
		ends := make(chan error, len(v.Nodes))
		for id, node := range v.Nodes {
			go func() { ends <- node.WhileLeading(ctx, work.lead(id)) }()
		}
		former := ""
		for range 10 {
			leader := v.Leader()
			time.Sleep(time.Second)
			ids, term := work.present()
			if !slices.Equal(ids, []string{leader}) || v.Nodes[leader].Status().Term != term || leader == former {
				t.Fatalf("%s leads in term %d after %s; the work runs on %v in term %d", leader, v.Nodes[leader].Status().Term, former, ids, term)
			}
			v.Net.Isolate(leader)
			time.Sleep(10 * time.Second)
			if ids, next := work.present(); len(ids) != 1 || ids[0] == leader || next <= term {
				t.Fatalf("%s is cut off; the work runs on %v in term %d after %d", leader, ids, next, term)
			}
			v.Net.HealAll()
			former = leader
		}
		if !slices.IsSorted(work.terms) || len(slices.Compact(work.terms)) != len(work.terms) {
			t.Errorf("terms %v", work.terms)
		}
		reason := errors.New("enough")
		cancel(reason)
		for range v.Nodes {
			if err := <-ends; !errors.Is(err, reason) {
				t.Errorf("ended with %v", err)
			}
		}
	})
}

func TestWorkOfTheLeaderEndsWithTheNode(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		ended := make(chan error)
		begun := make(chan struct{})
		go func() {
			ended <- v.Nodes["a"].WhileLeading(t.Context(), func(ctx context.Context, _ uint64) error {
				close(begun)
				<-ctx.Done()
				return nil // nil after cancellation must not count as success
			})
		}()
		<-begun
		v.Stop("a")
		if err := <-ended; !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestWorkOfTheLeaderThatIsDoneIsNotRepeated(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		for _, want := range []error{nil, errors.New("no space")} {
			err := v.Nodes["a"].WhileLeading(t.Context(), func(context.Context, uint64) error { return want })
			if err != want {
				t.Errorf("returned %v, want %v", err, want)
			}
		}
	})
}

// TestEveryObserverSeesTheCurrentLeader uses many observers, including slow ones.
func TestEveryObserverSeesTheCurrentLeader(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		var observers sync.WaitGroup
		defer observers.Wait()
		defer cancel()
		seen := make([]map[string]cluster.Leader, 5)
		for i := range seen {
			seen[i] = make(map[string]cluster.Leader)
			for id, node := range v.Nodes {
				observers.Go(func() {
					for leader, err := range node.ObserveLeader(ctx) {
						if err != nil {
							return
						}
						mu.Lock()
						seen[i][id] = leader
						mu.Unlock()
						time.Sleep(time.Duration(i) * time.Second)
					}
				})
			}
		}
		for range 5 {
			v.Net.Isolate(v.Leader())
			time.Sleep(3 * time.Second)
			v.Net.HealAll()
			leader := v.Leader()
			time.Sleep(10 * time.Second)
			synctest.Wait()
			mu.Lock()
			for i, observed := range seen {
				for id, known := range observed {
					want := cluster.Leader{ID: leader}
					if id == leader {
						want.Term = v.Nodes[id].Status().Term
					}
					if known != want {
						t.Errorf("observer %d of %s sees %+v, want %+v", i, id, known, want)
					}
				}
			}
			mu.Unlock()
		}
	})
}
