// Package releases finds out which releases the members run. A release is identified by its highest feature level.
//
// Raising the cluster's level is irreversible, and a member may have been downgraded since its last response, so
// no response is cached.
package releases

import (
	"context"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
)

// Response is the highest feature level that a member and its mirrors support, or the error from polling the member.
type Response struct {
	ID    string
	Level protocol.Level
	Err   error
}

// Poll asks the members concurrently, and waits for them up to the client's timeout. It fails only if the node
// is stopping.
func Poll(ctx context.Context, peers *peer.Client, members []string) ([]Response, error) {
	return peer.All(ctx, peers, members, func(ctx context.Context, id string) Response {
		r := Response{ID: id}
		r.Err = peers.CallNumbers(ctx, id, peer.KindLevel, nil, (*uint64)(&r.Level))
		return r
	})
}
