package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/errtext"
)

// largeWriteBytes is the size above which a slow write may still be uploading. A second upload would
// take half of its bandwidth.
const largeWriteBytes = 64 << 10

// isOneCommand reports whether one log command decides the result of r, so that concurrent attempts
// with the same key agree even on a rejection. For a batch, that holds for each write.
func (r request) isOneCommand() bool {
	return r.batch != nil || r.path == "/v1/transaction" || r.path == itemRoute || strings.HasPrefix(r.path+"/", api.StateRoot+"/")
}

// mayOverlap reports whether two attempts of the write r may run at once. A queue's take ignores
// its key, and the operator's requests take several steps.
func (r request) mayOverlap() bool {
	switch r.path {
	case "/v1/queue/put", "/v1/queue/ack", "/v1/queue/fail", api.LockRoot + "/release":
		return true
	}
	return r.isOneCommand()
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

// hedgeWrite sends the write r, with overlapping attempts if that is safe. since is an earlier revision, or 0.
func (c *Client) hedgeWrite(ctx context.Context, r request, since uint64, deadline time.Time) attempt {
	if len(c.bases) > 1 && r.mayOverlap() {
		a := c.overlap(ctx, r, since, deadline)
		// A node rejects the parameter if a proxy has dropped the headers that permit it.
		rejected := errors.Is(a.err, ErrInvalid) && errtext.IsUnknownParameter(a.err, api.FirstParameter)
		if !rejected && !errors.Is(a.err, ErrGivenUp) {
			return a
		}
	}
	return c.sendOnce(ctx, deadline, func(base string) ([]byte, error) { return c.callNode(ctx, base, r, time.Until(deadline)) })
}

// errOvertaken ends a first attempt that has reached no node. The caller gets the repetition's result.
var errOvertaken = errors.New("the write was repeated at another node")

// overlap sends the write r, and repeats it at another node if it is slow. The first attempt keeps
// running, because it may need the whole timeout. It can reach the log long after the repetition, when
// their key has been discarded, so both attempts carry since. The error is ErrGivenUp if nothing was
// applied because the cluster's keys do not reach back that far.
//
// The first attempt runs on the caller's goroutine, and moves to the next address if it was not sent.
// The repetition runs on a timer's goroutine, for which overlap waits. They share the state current:
//
//	unsent      The first attempt has not begun. If the timer fires now, nothing is repeated.
//	an index    The first attempt is at that address. The timer's goroutine finds another node,
//	            waits for the repetitionBudget, and sets overtaken, unless the index has changed meanwhile.
//	overtaken   The repetition has begun. A first attempt that moves on waits for its result, and
//	            continues only if the repetition has neither decided the write nor may apply.
//
// An attempt decides the write if it succeeds, or gets a stored rejection of a write that is one command.
// It then cancels the other attempt. Otherwise overlap waits for both. The first matching row is the result:
//
//	first attempt       repetition                result
//	decides             any                       the first attempt's
//	any                 decides                   the repetition's
//	response lost       stored rejection          the repetition's
//	response lost       any other, or not sent    the first attempt's, so the caller repeats the write
//	not applied         may apply                 the repetition's, with its write ID if it has one
//	may apply           may apply                 ErrOutcomeUnknown without a write ID
//	any other           not applied, or not sent  the first attempt's
func (c *Client) overlap(ctx context.Context, r request, since uint64, deadline time.Time) attempt {
	const overtaken, unsent = -1, -2
	var current atomic.Int64
	current.Store(unsent)
	decides := func(a attempt) bool { return a.err == nil || a.isStored() && r.isOneCommand() }
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	firstRuns, endFirst := context.WithCancel(ctx)
	defer endFirst()
	began, delay := time.Now(), min(hedgeDelay, c.timeout/time.Duration(len(c.bases)))
	again, repeated := attempt{err: ErrNotSent}, make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		defer close(repeated)
		slow := int(current.Load())
		if slow == unsent {
			return
		}
		index, ok := c.findOther(firstRuns, slow, len(r.body) > largeWriteBytes, deadline)
		if !ok {
			return
		}
		inTime, stop := context.WithDeadline(firstRuns, deadline)
		defer stop()
		if !c.route.repetitions.await(inTime, len(r.body), began, delay) {
			return
		}
		if !current.CompareAndSwap(int64(slow), overtaken) { // the first attempt may have moved on
			return
		}
		again.index = index
		again.body, again.err = c.callNode(ctx, c.bases[index], r.repetition(since), time.Until(deadline))
		if inTime.Err() == nil {
			c.route.repetitions.release()
		}
		if decides(again) {
			cancel()
		}
	})
	sent := r
	sent.set(api.FirstParameter, strconv.FormatUint(since, 10))
	first := c.sendOnce(ctx, deadline, func(base string) ([]byte, error) {
		// The next node may be the one that has the repetition.
		if current.Swap(int64(slices.Index(c.bases, base))) == overtaken {
			<-repeated
			if decides(again) || again.mayApply() {
				return nil, errOvertaken
			}
		}
		return c.callNode(ctx, base, sent, time.Until(deadline))
	})
	if timer.Stop() {
		return first
	}
	endFirst()
	if decides(first) {
		c.route.repetitions.postpone(delay)
		cancel()
	}
	<-repeated
	lost := errors.Is(first.err, ErrResponseLost)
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
