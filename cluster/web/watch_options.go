package web

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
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

func (o *options) setSince(text string) error {
	revision, err := parseRevision("parameter since", text)
	o.since = &revision
	return err
}

func (o *options) setProgress(text string) (err error) {
	o.progress, err = api.ParseDuration(text)
	if err != nil || o.progress < MinProgress {
		return invalid("progress %.40q is not a duration of at least %v, such as 10s", text, MinProgress)
	}
	return nil
}

func (o *options) setPace(text string) (err error) {
	o.pace, err = api.ParseDuration(text)
	if err != nil || o.pace < 0 || o.pace > MaxTimeout {
		return invalid("pace %.40q is not a duration up to %v, such as 250ms", text, MaxTimeout)
	}
	return nil
}

// waitPace waits for the pace interval, or until ctx is done. Events are not queued meanwhile: the watch
// continues with the latest result.
func (o *options) waitPace(ctx context.Context) {
	if o.pace == 0 {
		return
	}
	select {
	case <-time.After(o.pace):
	case <-ctx.Done():
	}
}
