package presence

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
)

const (
	// maxTTL is the longest time for which a dead node stays listed.
	maxTTL = 15 * time.Second
	// maxBytes bounds all records, and maxRecordBytes an announcement. Workers beyond them stay unlisted, and compete for jobs.
	maxBytes, maxRecordBytes = 16 << 20, 2 << 20
	// gatherTime is the least time between two requests of a loop, so that a burst of changes takes few messages.
	gatherTime = 10 * time.Millisecond
)

// pool is the workers of one call of Add.
type pool struct {
	queue string
	count int
	ttl   time.Duration
}

// Add lists count workers of this node for a queue. After a crash, they stay listed for at most ttl.
// The function remove unlists them, and waits for one attempt to notify the leader.
func (d *Directory) Add(queue string, count int, ttl time.Duration) (remove func(context.Context)) {
	p := &pool{queue, count, ttl}
	d.changePools(func() { d.pools[p] = true })
	d.announcing.Do(func() { d.env.Tasks.Go(func(ctx context.Context) { d.withEachLeader(ctx, d.announce) }) })
	return func(ctx context.Context) { d.awaitSent(ctx, d.changePools(func() { delete(d.pools, p) })) }
}

// Withdraw unlists all workers of a node that is closing or leaving. It takes at most the election timeout.
func (d *Directory) Withdraw(ctx context.Context) {
	var listed bool
	version := d.changePools(func() { listed, d.withdrawn = len(d.pools) > 0 && !d.withdrawn, true })
	if listed {
		ctx, cancel := context.WithTimeout(ctx, d.env.ElectionTimeout)
		defer cancel()
		d.awaitSent(ctx, version)
	}
}

// Relist undoes Withdraw.
func (d *Directory) Relist() { d.changePools(func() { d.withdrawn = false }) }

// changePools calls change with d.mu held, and returns the new version of the node's record.
func (d *Directory) changePools(change func()) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
	d.ownVersion++
	d.ownChanged.notify()
	return d.ownVersion
}

// awaitSent waits until the node has tried to announce a version, or cannot try.
func (d *Directory) awaitSent(ctx context.Context, version uint64) {
	for d.env.Leaders.HasLeader() {
		d.mu.Lock()
		done, sent := d.sentVersion >= version, d.sent
		d.mu.Unlock()
		if done {
			return
		}
		select {
		case <-sent:
		case <-ctx.Done():
			return
		case <-d.env.Tasks.Context().Done():
			return
		}
	}
}

// own returns the node's record, and the signal for its next change.
func (d *Directory) own() (record, signal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := record{Instance: d.instance, Version: d.ownVersion, Node: d.node, TTL: maxTTL, Queues: map[string]int{}}
	if d.withdrawn {
		return r, d.ownChanged
	}
	for p := range d.pools {
		r.Queues[p.queue] += p.count
		r.TTL = min(r.TTL, p.ttl)
	}
	return r, d.ownChanged
}

// announce keeps the node's record current on a leader until ctx is done.
func (d *Directory) announce(ctx context.Context, leader string) {
	const renewalsPerTTL, retriesPerTTL = 3, 20
	var accepted *record
	for ctx.Err() == nil {
		r, changed := d.own()
		message := r
		if accepted != nil && len(r.Queues) > 0 && len(accepted.Queues) > 0 { // an empty record is not renewed, and expires
			message.Queues, message.Partial, message.Base = difference(accepted.Queues, r.Queues), true, accepted.Version
		}
		request, _ := json.Marshal(message) // a record always encodes
		sending, cancel := context.WithTimeout(ctx, r.TTL/renewalsPerTTL)
		_, err := d.env.Peers.Call(sending, leader, peer.KindOwnWorkers, request)
		cancel()
		if accepted = &r; err != nil {
			accepted = nil
		}
		d.mu.Lock()
		d.sentVersion = r.Version
		d.sent.notify()
		d.mu.Unlock()
		pause(ctx, gatherTime, nil)
		switch {
		case err != nil:
			pause(ctx, r.TTL/retriesPerTTL, changed)
		case len(r.Queues) > 0:
			pause(ctx, r.TTL/renewalsPerTTL, changed)
		default:
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// ServeAnnouncement serves peer.KindOwnWorkers.
func (d *Directory) ServeAnnouncement(_ context.Context, _ string, request []byte) ([]byte, error) {
	if len(request) > maxRecordBytes {
		return nil, errors.New("the node has too many queues to list")
	}
	var r record
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if leader, _, _ := d.env.Leaders.Leader(); leader != d.env.Self {
		return nil, errors.New("only the leader lists workers")
	}
	old := d.records[r.Instance]
	switch {
	case old != nil && old.Version > r.Version:
		return nil, nil // a later announcement has overtaken this one
	case r.Partial && (old == nil || old.Version != r.Base):
		return nil, errors.New("the leader needs the whole record")
	case r.Partial:
		r.complete(old)
	}
	if d.bytes+r.size()-old.size() > maxBytes {
		return nil, errors.New("the list of workers is full")
	}
	d.store(r)
	return nil, nil
}

// expire drops the records that are not renewed, until ctx is done. It runs on the leader.
func (d *Directory) expire(ctx context.Context) {
	for elected := time.Now(); ctx.Err() == nil; {
		next := maxTTL
		d.mu.Lock()
		for _, r := range d.records {
			if left := min(r.TTL, maxTTL) - min(time.Since(r.renewed), time.Since(elected)); left > 0 {
				next = min(next, left)
			} else {
				d.drop(r)
			}
		}
		changed := d.changed
		d.mu.Unlock()
		pause(ctx, next, changed)
	}
}
