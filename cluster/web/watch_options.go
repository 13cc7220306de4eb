package web

import (
	"time"

	"example.com/gstate/cluster"
)

// MinProgress is the shortest interval that a watch or a restore accepts in its
// "progress" parameter.
const MinProgress = time.Second

// watchOptions returns the watch options for the request. since is the revision to resume from, or nil.
func (o *options) watchOptions(since *uint64) []cluster.WatchOption {
	// Results are streamed from the tree, so no watch needs their values.
	list := []cluster.WatchOption{cluster.OnlyChanges()}
	if since != nil {
		list = append(list, cluster.Since(*since))
	}
	if o.every {
		list = append(list, cluster.EveryChange())
	}
	if o.endWhenSlow {
		list = append(list, cluster.EndWhenSlow())
	}
	if o.requireLeader {
		list = append(list, cluster.RequireLeader())
	}
	if o.progress > 0 {
		list = append(list, cluster.Progress(o.progress))
	}
	return list
}
