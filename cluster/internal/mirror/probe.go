package mirror

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/readindex"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// probe measures the mirror against the cluster until ctx is done. A read index arrives on the
// connection for requests and its entry on the feed, so a probe tests both, like a write or a read.
// Behind a load balancer they may lead to different members.
func (f *Follower) probe(ctx context.Context) {
	for {
		var index, age uint64
		var sent time.Time
		err := f.Leaders.Retry(ctx, func(leader string) bool {
			ctx, cancel := context.WithTimeout(ctx, f.Freshness.Limit)
			defer cancel()
			sent = time.Now()
			response, err := f.Call(ctx, leader, peer.KindReadIndex, []byte{lastReadIndex})
			if _, rejected := errors.AsType[*transport.RemoteError](err); rejected {
				f.redial()
			}
			// An older member ignores the body, and responds with only a new index.
			return err == nil && (peer.DecodeNumbers(response, &index) == nil || peer.DecodeNumbers(response, &index, &age) == nil)
		})
		if err == nil {
			_, err = f.Applied.Await(ctx, func(s fsm.State) bool { return s.Index >= index })
		}
		if err != nil {
			return
		}
		f.Freshness.Record(sent.Add(-time.Duration(age) * time.Microsecond))
		lifecycle.Sleep(ctx, max(2*readindex.ProbeInterval-time.Since(sent), minRetry))
	}
}

// redial closes the connection for requests, whose member is cut off, if the feed's member is not.
// A load balancer then gets to choose again.
func (f *Follower) redial() {
	f.mu.Lock()
	up, ready := f.mu.upstream, f.mu.status.NotReady == ""
	f.mu.Unlock()
	if up != nil && ready {
		f.Transport.Disconnect(up.address)
	}
}
