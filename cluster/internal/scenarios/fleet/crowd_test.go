package fleet

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// The first watches move to their slices while writes arrive, and some of their consumers lag.
func TestNoEventIsLostWhileACrowdForms(t *testing.T) {
	for _, k := range kinds {
		if k.query != "" {
			t.Run(k.name, func(t *testing.T) { k.run(t, crowdSize, formCrowd) })
		}
	}
}

const crowdSize = 20

func formCrowd(f *fleet) {
	var mu sync.Mutex
	var written, seen [crowdSize][]uint64
	since := scenarios.Must(f.node.Read(f.ctx)).Revision()
	follow := func(agent int) {
		query := scenarios.Must(tree.ParseQueryText(fmt.Sprintf(f.query, nameOf(agent))))
		for event, err := range f.node.Watch(f.ctx, query, cluster.EveryChange(), cluster.Since(since)) {
			if err == nil && !event.Synced {
				mu.Lock()
				seen[agent] = append(seen[agent], event.Revision)
				mu.Unlock()
				time.Sleep(time.Duration(agent%3) * 20 * time.Millisecond)
			}
		}
	}
	var writers sync.WaitGroup
	for agent := range crowdSize {
		writers.Go(func() {
			for round := range appsPerAgent {
				if round == agent/3 {
					f.watchers.Go(func() { follow(agent) })
				}
				load := slices.Concat(f.parent(round), tree.Path{key(agent, round), "load"})
				written[agent] = append(written[agent], scenarios.Must(f.node.Set(f.ctx, load, 1+round)))
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	writers.Wait()
	time.Sleep(time.Second)
	synctest.Wait()
	mu.Lock()
	defer mu.Unlock()
	for agent, want := range written {
		if !slices.Equal(seen[agent], want) {
			f.t.Errorf("agent %d has seen the revisions %v, want %v", agent, seen[agent], want)
		}
	}
}
