// Package idempotency carries the idempotency key of a client's request, in its context, from the
// HTTP handler to the writes that the node makes for it. protocol.Key describes what the key does.
package idempotency

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"math"
	"strconv"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// ErrReused is the error of a request whose key belongs to another request.
var ErrReused = protocol.ErrKeyReused

// ErrDiscarded is why the outcome is unknown for a request whose key the state machine no longer has.
var ErrDiscarded = errors.New("the cluster has discarded the result for this Idempotency-Key; read the state to see whether the write was applied")

// Note holds numbers that a request stores with its key.
type Note = protocol.Note

// Request is a request with an idempotency key. Its writes are numbered, and each has a key of its
// own, so a repetition of the request gets the same sequence of results. They must not be concurrent.
type Request struct {
	// Caller identifies the client, and Key is the text that it chose.
	Caller, Key string
	// Content is a hash of the request. It must be complete before the first write.
	Content hash.Hash
	// Since is a revision from before the first attempt, or nil unless the client has marked the
	// request as a repetition.
	Since *uint64
	// FirstSince, if not nil, is such a revision for a first attempt that its repetition may overtake.
	FirstSince *uint64
	// Note is protocol.Key.Note, for writes that have no results of their own. See Learn.
	Note protocol.Note
	// Discarded reports that a write has failed with ErrDiscarded. The next one would have another key, and must fail too.
	Discarded bool
	writes    int
	lookup    bool
}

type contextKey struct{}

// NewContext returns a context whose writes belong to r, or have no key if r is nil.
func NewContext(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// FromContext returns the request of ctx, or nil.
func FromContext(ctx context.Context) *Request {
	r, _ := ctx.Value(contextKey{}).(*Request)
	return r
}

// Lookup returns a request whose first write only asks for the stored result of r's next write.
func (r Request) Lookup() *Request {
	r.lookup = true
	return &r
}

// ID returns a hash that identifies the next write of r.
func (r *Request) ID() [16]byte {
	text := append(strconv.AppendQuote(make([]byte, 0, 256), r.Caller), ' ')
	text = append(strconv.AppendQuote(text, r.Key), ' ')
	sum := sha256.Sum256(strconv.AppendInt(text, int64(r.writes), 10))
	return [16]byte(sum[:])
}

// key returns the key of the next write, as if it were no lookup.
func (r *Request) key() protocol.Key {
	key := protocol.Key{Caller: sha256.Sum256([]byte(r.Caller))[0], ID: r.ID(), Request: [16]byte(r.Content.Sum(nil)), Earliest: math.MaxUint64, Note: r.Note}
	if since := cmp.Or(r.Since, r.FirstSince); since != nil {
		key.Earliest = min(*since, math.MaxUint64-2) + 1 // the highest number marks a first attempt
	}
	return key
}

// MayBeLost reports whether an earlier attempt may have made the next write although state lacks its key.
func (r *Request) MayBeLost(state fsm.State) bool {
	return r.Since != nil && state.KeyMayBeLost(r.key())
}

// Next returns the key of the next write, without a capacity.
func (r *Request) Next() protocol.Key {
	key := r.key()
	if r.writes++; r.lookup {
		key.Earliest = 0
	}
	return key
}

// Learn replaces a Note that is not zero with the one in answer, which is that of the first attempt.
func (r *Request) Learn(answer protocol.Answer) {
	if r.Note != (protocol.Note{}) && answer.Code == protocol.CodeOK && len(answer.Results) == 1 && answer.Results[0].Len() == len(r.Note) {
		for i, number := range answer.Results[0].Elements() {
			r.Note[i] = number.Int()
		}
	}
}
