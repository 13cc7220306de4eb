package presence

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
)

const (
	// pollTime is how long a poll waits for a change.
	pollTime = 30 * time.Second
	// pageBytes ends an update early. The next poll fetches the rest.
	pageBytes = 64 << 10
)

// update is the response to a poll.
type update struct {
	// Instance and Version are those of the responding directory, and are the request of the next poll.
	Instance uint64   `json:"instance"`
	Version  uint64   `json:"version"`
	Records  []record `json:"records,omitempty"`
	// More reports that the page has ended early.
	More bool `json:"more,omitempty"`
	// Prune tells the receiver to drop the records whose instances are not in Live, which is sorted.
	Prune bool     `json:"prune,omitempty"`
	Live  []uint64 `json:"live,omitempty"`
}

// Run keeps the directory current until ctx is done.
func (d *Directory) Run(ctx context.Context) {
	d.withEachLeader(ctx, func(ctx context.Context, leader string) {
		if leader == d.env.Self {
			d.expire(ctx)
		} else {
			d.follow(ctx, leader)
		}
	})
}

// follow copies the records of a leader until ctx is done. The member of a mirror responds in the leader's place.
func (d *Directory) follow(ctx context.Context, leader string) {
	// complete is the last version of which this node has copied all pages.
	var instance, version, complete uint64
	for ctx.Err() == nil {
		polling, cancel := context.WithTimeout(ctx, pollTime+d.env.ElectionTimeout)
		response, err := d.env.Peers.Call(polling, leader, peer.KindWorkers, peer.EncodeNumbers(instance, version, complete))
		cancel()
		var u update
		if err != nil || json.Unmarshal(response, &u) != nil {
			pause(ctx, d.env.ElectionTimeout, nil)
			continue
		}
		d.apply(u)
		if !u.More {
			complete = u.Version
		} else if u.Instance != instance {
			complete = 0
		}
		instance, version = u.Instance, u.Version
		pause(ctx, gatherTime, nil)
	}
}

func (d *Directory) apply(u update) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range u.Records {
		if r.Partial {
			r.complete(cmp.Or(d.records[r.Instance], &record{}))
		}
		d.store(r)
	}
	if !u.Prune {
		return
	}
	for instance, r := range d.records {
		if _, live := slices.BinarySearch(u.Live, instance); !live {
			d.drop(r)
		}
	}
}

// ServePoll serves peer.KindWorkers. It waits for a change if the sender is up to date.
func (d *Directory) ServePoll(ctx context.Context, _ string, request []byte) ([]byte, error) {
	var instance, version, complete uint64
	if err := peer.DecodeNumbers(request, &instance, &version, &complete); err != nil {
		return nil, err
	}
	d.mu.Lock()
	current, changed := d.version, d.changed
	d.mu.Unlock()
	if instance != d.instance {
		version, complete = 0, 0
	} else if version == current {
		pause(ctx, pollTime, changed)
	}
	return json.Marshal(d.changesAfter(version, complete))
}

// changesAfter returns the first page of the changes after a version. Version 0 stands for a copy with any content.
// Partial records are relative to complete, because earlier pages have skipped the records that changed again later.
func (d *Directory) changesAfter(version, complete uint64) update {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := update{Instance: d.instance, Version: d.version, Prune: version == 0 || version < d.dropped}
	if u.Prune {
		u.Live = slices.Sorted(maps.Keys(d.records))
	}
	for _, r := range d.records {
		if r.stored > version {
			u.Records = append(u.Records, r.after(complete))
		}
	}
	slices.SortFunc(u.Records, func(a, b record) int { return cmp.Compare(a.stored, b.stored) })
	bytes := 0
	for i, r := range u.Records {
		if bytes += r.size(); bytes >= pageBytes && i+1 < len(u.Records) {
			u.Records, u.Version, u.More = u.Records[:i+1], r.stored, true
			break
		}
	}
	return u
}
