package web

import (
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// withReadablePaths returns m without the samples that name a path which the caller may not read.
func (c *call) withReadablePaths(m cluster.Metric) cluster.Metric {
	if m.Label == "cursor" || m.Label == "path" {
		m.Samples = slices.DeleteFunc(slices.Clone(m.Samples), func(s cluster.Sample) bool {
			path, err := tree.ParsePath(s.Label)
			return err != nil || !c.rights(Read, path)
		})
	}
	return m
}

// addRates sets the rates of the queues among recipes.
func (h *handler) addRates(recipes []api.Recipe) {
	for _, r := range recipes {
		if r.Queue == nil {
			continue
		}
		path, _ := tree.ParsePath(r.Path) // it is the text of a path
		if rates, measured := h.node.QueueRates(path); measured {
			r.Queue.Rates = &api.QueueRates{Put: rates.Put, Done: rates.Done, Window: rates.Window.Seconds()}
		}
	}
}

// findRecent is like Inspector.Find, but also finds an empty queue that was in use recently.
func (h *handler) findRecent(in *recipe.Inspector, path tree.Path) (cluster.Declaration, error) {
	d, err := in.Find(path)
	if err != nil {
		for first := range nodehook.Open(h.node.Internals()).RecentDeclarations(cluster.DeclarationFilter{Kind: recipe.KindQueue, Prefix: path}) {
			if first.Path.Equal(path) {
				return first, nil
			}
			break
		}
	}
	return d, err
}
