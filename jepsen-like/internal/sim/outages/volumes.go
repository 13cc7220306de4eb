package outages

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// needsQuorum is the guarantee that the findings of restoreVolumes name.
const needsQuorum = "nothing that needs a quorum relies on replayed entries"

// stalePath is written by a member that serves a list that the cluster has lost.
var stalePath = tree.Path{"stale"}

// restoreVolumes gives all members but the leader older copies of their volumes, and lets them continue without it.
// The former leader then returns with committed entries that the cluster has lost.
//
// Raft cannot replace those entries if they are in a snapshot, or if the cluster uses their term again, with or
// without ServeWithoutQuorum. The scenario avoids both.
func (o *scenario) restoreVolumes() error {
	o.noSnapshots.Store(true)
	if err := errors.Join(o.Each(o.IDs(), o.End), o.Each(o.IDs(), o.Start)); err != nil || !o.AwaitAllReady() {
		return err
	}
	newer := o.AwaitLeader()
	older, term := o.Others(newer), o.Node(newer).Status().Term
	restores := map[string]func() error{}
	for _, id := range older {
		ended := o.End(id)
		restore, err := o.CopyVolume(id)
		if err := errors.Join(ended, err, o.Start(id)); err != nil || !o.AwaitAllReady() {
			return err
		}
		restores[id] = restore
	}
	if !o.appendTo(newer, 1+o.Random.IntN(80)) {
		return nil
	}
	time.Sleep(mayLose)
	if o.Node(newer).Status().Term != term {
		return nil
	}
	killed := o.Each(o.IDs(), o.Kill)
	o.ForgetRaftHistory()
	if err := errors.Join(killed, o.Each(older, func(id string) error { return errors.Join(restores[id](), o.Start(id)) })); err != nil {
		return err
	}
	if !o.appendTo(older[0], 1+o.Random.IntN(10)) {
		return nil
	}
	return o.readmit(newer, listIn(o.Node(older[0]).Tree()))
}

// appendTo appends n numbers through a member, and reports whether all were acknowledged.
func (o *scenario) appendTo(id string, n int) bool {
	ctx, cancel := context.WithTimeout(o.T.Context(), time.Minute)
	defer cancel()
	node := o.Node(id)
	if node == nil || node.WaitReady(ctx) != nil {
		o.Find("%s does not become ready without faults", id)
		return false
	}
	for range n {
		if _, err := node.Apply(ctx, cluster.Append(listPath, o.numbers.Add(1))); err != nil {
			o.Find("%s accepts no write without faults: %v", id, err)
			return false
		}
	}
	return true
}

// readmit starts the member with the lost entries. It may stop once, and must then have the cluster's list.
func (o *scenario) readmit(id string, want []int) error {
	o.AllowStop(world.BadStorage, id)
	if o.Random.IntN(4) > 0 { // the member replays its log
		o.Net.Isolate(id)
	}
	if err := o.Start(id); err != nil {
		return err
	}
	node := o.Node(id)
	o.HealNetwork()
	if node != nil {
		o.checkReturned(id, node, want)
	}
	killed := o.Kill(id)
	o.Readmit(id)
	if err := errors.Join(killed, o.Start(id)); err != nil || !o.AwaitAllReady() {
		return err
	}
	o.checkReturned(id, o.Node(id), want)
	if _, exists := o.Node(id).Tree().Get(stalePath); exists {
		o.Violate(needsQuorum, "the cluster has applied a write that %s accepted while it served lost entries", id)
	}
	o.CheckTrees()
	return nil
}

// checkReturned requires that a linearizable read returns the cluster's list, unless the node stops.
// If the node serves another list, it also tries a write, which the node must not send.
func (o *scenario) checkReturned(id string, node *cluster.Node, want []int) {
	ctx, cancel := context.WithTimeout(o.T.Context(), time.Minute)
	defer cancel()
	var writer sync.WaitGroup
	defer writer.Wait()
	if local, err := node.ReadLocal(); err == nil && !hasPrefix(want, listIn(local)) {
		writer.Go(func() { _, _ = node.Put(ctx, stalePath, true) })
	}
	switch state, err := node.Read(ctx); {
	case err == nil && !slices.Equal(listIn(state), want):
		o.Violate(needsQuorum, "a linearizable read on %s returns %d writes; want the cluster's %d", id, len(listIn(state)), len(want))
	case err != nil && node.Err() == nil:
		o.Find("%s neither serves a read nor stops: %v", id, err)
	}
}
