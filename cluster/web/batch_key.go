package web

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/textfile"
)

// A batch with an idempotency key gives each of its writes a key that is derived from its own and from the write's index.
//
// The cluster stores only the results of writes that reach the log. A refusal in a repetition, as for a missing permission,
// therefore says nothing about an earlier attempt, which may have been admitted and may still be on its way. To settle
// that, the node sends an empty write with the same key and another content. If the empty write takes the key, no
// attempt has been applied, and any later one fails with idempotency.ErrReused.

// keyedBatchLevel is the first feature level at which every member accepts a batch with a key.
const keyedBatchLevel = 10

// checkKeyedBatches fails if another member may refuse the repetition of a batch with a key.
func (h *handler) checkKeyedBatches() error {
	level := h.node.Status().Level
	if level < keyedBatchLevel {
		return fmt.Errorf("%w: batches with an idempotency_key need feature level %d, and the cluster is at level %d", cluster.ErrLevel, keyedBatchLevel, level)
	}
	return nil
}

// keyOfCall returns the idempotency key of the call with the given index. owner is callerOf the batch, because a call
// that Authorize refuses may have no name.
func keyOfCall(b *requestparse.BatchBody, index int, owner string) idempotency.Request {
	call, content := &b.Calls[index], sha256.New()
	text := make([]byte, 0, 512)
	for _, field := range []string{call.Method, call.URL, call.IfMatch, call.IfNoneMatch, call.Body} {
		text = append(append(strconv.AppendInt(text, int64(len(field)), 10), ' '), field...)
	}
	content.Write(text)
	// No header has a line break, so the key is not that of a single request.
	key := idempotency.Request{Caller: owner, Key: b.IdempotencyKey + "\n" + strconv.Itoa(index), Content: content, Since: b.RetrySince}
	if b.RetrySince == nil {
		key.FirstSince = b.FirstSince
	}
	return key
}

// smallWriteMemory is what the goroutine of a write leaves of batchedCallMemory.
const smallWriteMemory = batchedCallMemory / 4

// takeSmallWrite reports whether c is a write of an item for which the memory and the timer of its batch suffice.
// If so, it sets c's body. A transaction needs a job of its own for the queries in its conditions.
func (c *call) takeSmallWrite() bool {
	call, batched := c.w.(*batchedCall)
	if !batched || c.batch.keyed == nil || c.timeout < c.batch.timeout || c.route != api.StateRoot {
		return false
	}
	body, err := textfile.Decode([]byte(call.text))
	if err != nil || intake.BodyMemory(body)+int64(len(c.r.RequestURI)) > smallWriteMemory {
		return false
	}
	c.body, c.bodyRead = body, true
	return true
}

// isLastingRefusal reports whether err refuses a write in a way that a further repetition would not change,
// and that does not show by itself that it is the stored result.
func isLastingRefusal(err error) bool {
	switch mappingOf(err).code {
	case api.CodeInvalid, api.CodeTooLarge, api.CodeUnauthenticated, api.CodeForbidden, api.CodeQuota, api.CodeLevel:
		return true
	}
	return false
}

// mayTransact reports whether Authorize admits the caller of batch to /v1/transaction. An empty transaction needs nothing else.
func (h *handler) mayTransact(batch *http.Request) bool {
	const route = "/v1/transaction"
	r := batch.Clone(caller.Open(batch.Context()))
	r.URL, r.RequestURI = &url.URL{Path: route}, strings.Replace(r.RequestURI, api.BatchRoute, route, 1)
	return h.authorize(&call{r: r}, callers) == nil
}

// makeFinal tries to make refusal the outcome of all attempts of the repeated write that has key. It returns the
// error to report, and whether that is final. The caller of batch gets only what it could do with a request of its own.
func (h *handler) makeFinal(batch *http.Request, key idempotency.Request, refusal error) (final bool, _ error) {
	permitted := h.mayTransact(batch)
	if !permitted {
		return false, refusal
	}
	ctx := batch.Context()
	err := caller.Limit(ctx).Admit()
	if err != nil {
		return false, err
	}
	empty := key
	empty.Content = sha256.New()
	_, err = h.node.Decide(idempotency.NewContext(ctx, &empty), cluster.Transaction{})
	if errors.Is(err, idempotency.ErrReused) { // the write has reached the log, where it may have been refused
		_, err = h.node.Decide(idempotency.NewContext(ctx, key.Lookup()), cluster.Transaction{})
		return err != nil && !errors.Is(err, idempotency.ErrReused) && mappingOf(err).code == mappingOf(refusal).code, refusal
	}
	return err == nil, refusal
}

// finishRefusal returns the error to send to w for a request that has failed with err.
func (h *handler) finishRefusal(w http.ResponseWriter, err error) error {
	call, batched := w.(*batchedCall)
	if batched && call.key.Since != nil && isLastingRefusal(err) {
		call.final, err = h.makeFinal(call.batch.keyed, call.key, err)
	}
	return err
}
