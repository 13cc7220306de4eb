package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/web/api"
)

// largeWriteBytes is the size above which a slow write may still be uploading. A second upload would
// take half of its bandwidth.
const largeWriteBytes = 64 << 10

// isOneCommand reports whether one log command decides the result of r, so that concurrent attempts
// with the same key agree even on a rejection.
func (r request) isOneCommand() bool {
	return r.path == "/v1/transaction" || r.path == "/v1/item" || strings.HasPrefix(r.path+"/", api.StateRoot+"/")
}

// mayOverlap reports whether two attempts of the write r may run at once. A queue's take ignores
// its key, and the operator's requests take several steps.
func (r request) mayOverlap() bool {
	switch r.path {
	case "/v1/queue/put", "/v1/queue/ack", "/v1/queue/fail", api.LockRoot + "/release":
		return r.key != ""
	}
	return r.key != "" && r.isOneCommand()
}

// isStored reports whether the result is of a kind that the cluster stores under a write's key.
func (a attempt) isStored() bool {
	code, _ := errors.AsType[api.Code](a.err)
	return a.err == nil || code == api.CodeNotFound || code == api.CodeExists || code == api.CodeConflict || code == api.CodeWrongKind
}

// mayApply reports whether this attempt itself has an unknown outcome. With the write ID 0-0, a node
// has rejected a repetition because the outcome of an earlier attempt is unknown.
func (a attempt) mayApply() bool {
	p, responded := errors.AsType[*api.Problem](a.err)
	return errors.Is(a.err, ErrOutcomeUnknown) && (!responded || p.Write != "0-0")
}

// recordSupport notes whether the node at base supports request.firstSince.
func (r *route) recordSupport(base string, response http.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checksSince == nil {
		r.checksSince = make(map[string]bool)
	}
	r.checksSince[base] = response.Get(api.RequireKeyHeader) == "since"
}

// mayOvertake reports whether a repetition may overtake a first attempt at base. A node of v0.6.0
// would apply that attempt too, if it arrived after their key had been discarded.
func (r *route) mayOvertake(base string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checksSince[base]
}

// hedgeWrite sends the write r, with overlapping attempts if that is safe. since is an earlier revision, or 0.
func (c *Client) hedgeWrite(ctx context.Context, r request, since uint64, deadline time.Time) attempt {
	if len(c.bases) > 1 && r.mayOverlap() {
		if a := c.overlap(ctx, r, since, deadline); !errors.Is(a.err, ErrGivenUp) {
			return a
		}
	}
	return c.sendOnce(ctx, deadline, func(base string) ([]byte, error) { return c.callNode(ctx, base, r, time.Until(deadline)) })
}

// overlap sends the write r, and repeats it at another node if it is slow. The first attempt keeps
// running, because it may need the whole timeout. It can reach the log long after the repetition, when
// their key has been discarded, so both attempts carry since. The error is ErrGivenUp if nothing was
// applied because the cluster's keys do not reach back that far.
func (c *Client) overlap(ctx context.Context, r request, since uint64, deadline time.Time) attempt {
	var current atomic.Int64 // the index of the first attempt's address
	decides := func(a attempt) bool { return a.err == nil || a.isStored() && r.isOneCommand() }
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probing, stopProbing := context.WithCancel(ctx)
	defer stopProbing()
	repeated := make(chan attempt, 1)
	timer := time.AfterFunc(min(hedgeDelay, c.timeout/time.Duration(len(c.bases))), func() {
		a, slow := attempt{err: ErrNotSent}, int(current.Load())
		if !c.route.mayOvertake(c.bases[slow]) {
			repeated <- a
			return
		}
		if index, ok := c.findOther(probing, slow, len(r.body) > largeWriteBytes, deadline); ok {
			a.index = index
			if a.body, a.err = c.callNode(ctx, c.bases[index], r.repetition(since), time.Until(deadline)); decides(a) {
				cancel()
			}
		}
		repeated <- a
	})
	bounded := r
	bounded.firstSince = &since
	first := c.sendOnce(ctx, deadline, func(base string) ([]byte, error) {
		current.Store(int64(slices.Index(c.bases, base)))
		return c.callNode(ctx, base, bounded, time.Until(deadline))
	})
	if timer.Stop() {
		return first
	}
	if stopProbing(); decides(first) {
		cancel()
	}
	again, lost := <-repeated, errors.Is(first.err, ErrResponseLost)
	switch {
	case decides(first):
	case decides(again), lost && again.isStored(), !first.mayApply() && again.mayApply():
		return again
	case !lost && again.mayApply():
		// Either error would name only one of two writes.
		again.err = &lostError{base: c.bases[again.index], write: true, err: errors.Join(
			fmt.Errorf("the write was repeated there, and its first attempt failed: %v", first.err), context.Cause(ctx))}
		return again
	}
	return first
}

// findOther returns the index of a node other than slow that reaches the quorum. Without a quorum, a
// repetition could only make the outcome less certain. If unlessAlive is set, findOther fails if the
// slow node is the first to respond.
func (c *Client) findOther(ctx context.Context, slow int, unlessAlive bool, deadline time.Time) (index int, ok bool) {
	others := *c
	others.bases, others.route = slices.Concat(c.bases[slow:], c.bases[:slow]), new(route)
	if !unlessAlive {
		others.bases = others.bases[1:]
	}
	found := others.hedge(ctx, probeRequest(), deadline, probeDelay)
	index = slices.Index(c.bases, others.bases[found.index])
	return index, index != slow && (found.err == nil || IsDefinitive(found.err)) && ctx.Err() == nil
}
