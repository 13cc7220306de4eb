// Package audit is a node's side of the audit trail, which package fsm stores. It reports the actions
// that are no writes, and logs the records.
package audit

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	"unicode"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/fsm/protocol"
)

// maxWaiting is the number of actions that may wait for a quorum.
const maxWaiting = 256

// NewAction returns an action with an ID of its own.
func NewAction(name string, arguments map[string]string) protocol.Action {
	return protocol.NewAction(rand.Uint64()|1, name, arguments)
}

// Recorder adds actions to the trail after they have happened. It uses no session, so its commands neither
// count as the node's writes nor delay its shutdown.
type Recorder struct {
	env    component.Env
	router outbox.Router
	// node is the author of an action whose context names none.
	node string
	// waiting is a semaphore with capacity maxWaiting.
	waiting chan struct{}
}

// NewRecorder returns the recorder of the node with the given ID.
func NewRecorder(env component.Env, router outbox.Router, node string) *Recorder {
	return &Recorder{env: env, router: router, node: author.Clean(node), waiting: make(chan struct{}, maxWaiting)}
}

// Record adds an action to the trail. If a leader is known, it waits up to the election timeout for the record.
// The attempts then continue in the background until the node closes. An action that cannot be recorded is logged.
func (r *Recorder) Record(ctx context.Context, a protocol.Action) {
	name := cmp.Or(author.Of(ctx), r.node)
	if r.env.Applied.Level() < protocol.MinLevel {
		r.env.Log.Info(message, append(fields(name, a), "recorded", false)...)
		return
	}
	select {
	case r.waiting <- struct{}{}:
	default:
		r.logLost(name, a, "too many actions wait for a quorum")
		return
	}
	waiting, done := context.WithTimeout(ctx, r.env.ElectionTimeout)
	defer done()
	deliver := func(ctx context.Context) {
		defer done()
		defer func() { <-r.waiting }()
		if !r.deliver(ctx, name, a) {
			r.logLost(name, a, "the node has closed")
		}
	}
	if !r.env.Tasks.Go(deliver) {
		r.logLost(name, a, "the node has closed")
	} else if r.env.Leaders.HasLeader() {
		<-waiting.Done()
	}
}

// deliver sends an action until it is committed or ctx is done, and reports whether it was committed.
func (r *Recorder) deliver(ctx context.Context, name string, a protocol.Action) (committed bool) {
	commands := [][]byte{protocol.EncodeAction(protocol.KindAudit, name, a)}
	_ = r.env.Leaders.Retry(ctx, func(leader string) bool { // it fails only if ctx is done
		result, err := r.router.Route(ctx, leader, commands)
		if committed = err == nil; committed {
			_ = r.router.AwaitApplied(ctx, result) // only so that the caller finds its record
		}
		return committed || ctx.Err() != nil
	})
	return committed
}

func (r *Recorder) logLost(name string, a protocol.Action, reason string) {
	r.env.Log.Warn(message, append(fields(name, a), "recorded", false, "reason", reason)...)
}

// message is that of every log line about an action.
const message = "administrative action"

func fields(name string, a protocol.Action) []any {
	list := []any{"action", a.Name, "author", name}
	for _, key := range slices.Sorted(maps.Keys(a.Arguments)) {
		list = append(list, "arg_"+strings.Map(keyRune, key), a.Arguments[key])
	}
	return list
}

// keyRune replaces the characters that could break a log line, because a logger escapes only values.
func keyRune(r rune) rune {
	if unicode.IsLetter(r) || unicode.IsDigit(r) {
		return r
	}
	return '_'
}

// Log logs the new records after each signal of added, until ctx is done. It omits the records from before
// opened that the node applies while it catches up, so that a restart does not repeat them.
func (r *Recorder) Log(ctx context.Context, added <-chan struct{}, opened time.Time) {
	for logged, closing := uint64(0), false; !closing; {
		select {
		case <-added:
		case <-ctx.Done():
			closing = true
		}
		state := r.env.Applied.State()
		for _, record := range slices.Backward(slices.Collect(state.AuditTrail(logged, state.LastAudited()))) {
			if record.Time >= opened.UnixMicro() {
				r.env.Log.Info(message, append(fields(record.Author, record.Action), "sequence", record.Sequence)...)
			}
		}
		logged = state.LastAudited()
	}
}
