package web

import (
	"context"
	"net/http"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

const (
	// listedEntries is how many entries a lock has in a list of recipes.
	listedEntries = 4
	// maxPageVisits ends a page of recipes whose states were expensive.
	maxPageVisits = 1 << 17
	// attributionTime bounds the search of the history for the owners and times of lock entries.
	attributionTime = 500 * time.Millisecond
)

// access returns the caller's permission to follow a queue to its dead letters.
func (c *call) access(right Right) recipe.Access {
	return func(path tree.Path) error { return c.require(right, path) }
}

// inspector returns an inspector of the local state with the caller's permissions.
func (h *handler) inspector(c *call) *recipe.Inspector {
	return recipe.NewInspector(h.node, c.access(Read))
}

// inspectPath is like inspector, for a request about the recipe that the parameter path names.
func (h *handler) inspectPath(ctx context.Context, c *call) (*recipe.Inspector, tree.Path, error) {
	path := c.pathOrRoot()
	if len(path) == 0 {
		return nil, nil, requestparse.Invalid("parameter path must name a recipe")
	}
	if err := c.require(Read, path); err != nil {
		return nil, nil, err
	}
	if _, err := h.read(ctx, c.options); err != nil {
		return nil, nil, err
	}
	return h.inspector(c), path, nil
}

// recipe serves the state of one recipe in detail.
func (h *handler) recipe(ctx context.Context, c *call) error {
	in, path, err := h.inspectPath(ctx, c)
	if err != nil {
		return err
	}
	d, err := h.findRecent(in, path)
	if err != nil {
		return err
	}
	page := statePage{in: in, detailed: true}
	page.add(d, c.limit)
	stuck, givenUp := page.stuckOf(d), page.givenUpOf(d)
	recipes := []api.Recipe{recipeOf(d)}
	if err := page.fill(ctx, c, recipes); err != nil {
		return err
	}
	if partitions := recipes[0].Partitions; partitions != nil {
		partitions.Stuck, partitions.GivenUp = stuck, givenUp
	}
	h.addRates(recipes)
	return respond(c.w, http.StatusOK, recipes[0])
}

// statePage collects the states of the recipes in one response.
type statePage struct {
	in       *recipe.Inspector
	detailed bool
	states   []recipe.State
	// workers has an element for each state.
	workers []*api.QueueWorkers
	// bytes estimates the size of the states in the response, before escaping.
	bytes int64
}

const (
	// maxStateBytes bounds statePage.bytes, except for the last item. stateBytes is the fixed part of a state or an entry.
	maxStateBytes, stateBytes = 512 << 10, 128
	// encodingFactor converts such a size to the memory for building and encoding the response.
	encodingFactor = jsonwrite.EscapedBytes + 2
)

// add appends the state of a recipe, with at most the given number of entries.
func (p *statePage) add(d cluster.Declaration, entries int) {
	state := p.in.State(d, entries)
	p.states, p.bytes = append(p.states, state), p.bytes+stateBytes
	p.workers = append(p.workers, p.workersOf(d))
	switch {
	case state.Lock != nil:
		for i, e := range state.Lock.Entries {
			p.bytes += stateBytes + int64(len(e.Key)) + shownBytes(e.Value)
			if p.bytes > maxStateBytes {
				state.Lock.Entries = state.Lock.Entries[:i+1]
				break
			}
		}
	case state.Schedule != nil:
		p.bytes += int64(len(shownText(state.Schedule.Last.Error)))
	case state.Partitions != nil && p.detailed:
		p.bytes += 4*int64(state.Partitions.Count()) + stateBytes*int64(min(len(state.Partitions.Instances), MaxListed))
	}
}

// workersOf returns the workers of a queue, or nil, and counts their size.
func (p *statePage) workersOf(d cluster.Declaration) *api.QueueWorkers {
	nodes := p.in.Workers(d.Path)
	if d.Kind != recipe.KindQueue || len(nodes) == 0 {
		return nil
	}
	workers := &api.QueueWorkers{Nodes: map[string]int{}}
	for i, w := range nodes {
		workers.Count += w.Count
		if i < MaxListed {
			workers.Nodes[shownText(w.Node)] = w.Count
			p.bytes += stateBytes/8 + int64(len(shownText(w.Node)))
		}
	}
	return workers
}

// stuckOf returns the stuck entries of a reconciler, and counts their size.
func (p *statePage) stuckOf(d cluster.Declaration) (stuck []api.StuckEntry) {
	if d.Kind != recipe.KindPartitions {
		return nil
	}
	for _, e := range p.in.StuckEntries(d.Path) {
		shown := api.StuckEntry{Key: shownText(e.Key), Instance: shownText(e.Instance), Hung: e.Hung, Since: shownTime(e.Since)}
		stuck, p.bytes = append(stuck, shown), p.bytes+stateBytes+int64(len(shown.Key)+len(shown.Instance))
	}
	return stuck
}

// givenUpOf returns the given-up entries of a reconciler, and counts their size.
func (p *statePage) givenUpOf(d cluster.Declaration) (givenUp []api.GivenUpEntry) {
	if d.Kind != recipe.KindPartitions {
		return nil
	}
	for _, e := range p.in.GivenUpEntries(d.Path) {
		shown := api.GivenUpEntry{Key: shownText(e.Key), Instance: shownText(e.Instance), Since: shownTime(e.Since)}
		givenUp, p.bytes = append(givenUp, shown), p.bytes+stateBytes+int64(len(shown.Key)+len(shown.Instance))
	}
	return givenUp
}

func (p *statePage) full() bool {
	return p.in != nil && (p.bytes > maxStateBytes || p.in.Visited() > maxPageVisits)
}

// fill stores each state in the recipe at the same position.
func (p *statePage) fill(ctx context.Context, c *call, recipes []api.Recipe) error {
	var locks []*recipe.LockStatus
	for _, state := range p.states {
		if state.Lock != nil {
			locks = append(locks, state.Lock)
		}
	}
	if err := c.memory.Buffer(ctx, encodingFactor*p.bytes); err != nil {
		return err
	}
	if len(locks) > 0 {
		ctx, cancel := context.WithTimeout(ctx, min(attributionTime, c.timeout/2))
		defer cancel()
		p.in.Attribute(ctx, locks...)
	}
	for i, state := range p.states {
		setState(&recipes[i], state, p.detailed)
		if state.Queue != nil {
			recipes[i].Queue.Workers = p.workers[i]
		}
	}
	return nil
}

// tasks serves one page of the tasks of a queue.
func (h *handler) tasks(ctx context.Context, c *call) error {
	in, path, err := h.inspectPath(ctx, c)
	if err != nil {
		return err
	}
	query := c.r.URL.Query()
	tasks, next, err := in.Tasks(path, recipe.TaskState(query.Get("state")), query.Get("after"), c.limit)
	if err != nil {
		return err
	}
	var bytes int64
	for _, task := range tasks {
		bytes += stateBytes + int64(len(task.Key)+len(shownText(task.Sequence))+len(shownText(task.Node))+len(shownText(task.Reason))) + shownBytes(task.Value)
	}
	if err := c.memory.Buffer(ctx, encodingFactor*bytes); err != nil {
		return err
	}
	page := api.Tasks{Revision: in.Revision(), Tasks: make([]api.Task, len(tasks)), Next: next}
	for i, task := range tasks {
		page.Tasks[i] = api.Task{
			Key: task.Key, State: string(task.State), Value: shownValue(task.Value), Deliveries: task.Deliveries,
			Reason: shownText(task.Reason), Due: shownTime(task.Due),
			Sequence: shownText(task.Sequence), Node: shownText(task.Node), Started: shownTime(task.Started),
		}
	}
	return respond(c.w, http.StatusOK, page)
}
