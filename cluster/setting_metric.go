package cluster

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/tree"
)

// maxCheckedSettings bounds settingChecks, because a service may create a Setting for each of its users.
const maxCheckedSettings = 1024

// settingChecks finds the settings whose stored values are bad. A check outlives its Setting, because a
// service that reads a setting only at its start needs the warning most. The zero value is ready to use.
type settingChecks struct {
	mu    sync.Mutex
	isBad map[settingKey]func(*tree.Tree) bool
}

type settingKey struct {
	path string
	typ  reflect.Type
}

// addCheck makes the node's metric cover s.
func (s *Setting[T]) addCheck() {
	c, key := &s.ref.node.settingChecks, settingKey{s.ref.path.String(), reflect.TypeFor[T]()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isBad[key] != nil || len(c.isBad) >= maxCheckedSettings {
		return
	}
	if c.isBad == nil {
		c.isBad = make(map[settingKey]func(*tree.Tree) bool)
	}
	// Unlike Setting.Get, the check does not search the history, so it never waits.
	var last atomic.Pointer[settingState[T]]
	c.isBad[key] = func(t *tree.Tree) bool {
		item, exists := t.Get(s.ref.path)
		state := last.Load()
		if state == nil || state.item != item {
			state = &settingState[T]{item: item}
			_, state.err = s.evaluate(s.stored(item), exists)
			last.Store(state)
		}
		return state.err != nil
	}
}

// badPaths returns the sorted paths of the settings that have bad values in t.
func (c *settingChecks) badPaths(t *tree.Tree) (paths []string) {
	c.mu.Lock()
	checks := maps.Clone(c.isBad) // they call the service's code, which may create a Setting
	c.mu.Unlock()
	for key, isBad := range checks {
		if isBad(t) {
			paths = append(paths, key.path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func (n *Node) settingMetric() Metric {
	metric := Metric{Name: "gstate_setting_invalid", Kind: Gauge, Label: "path",
		Help: "1 for each Setting of this instance whose stored value cannot be decoded or fails validation."}
	if t, err := n.ReadLocal(); err == nil {
		for _, path := range n.settingChecks.badPaths(t) {
			metric.Samples = append(metric.Samples, Sample{Label: path, Value: 1})
		}
	}
	return metric
}
