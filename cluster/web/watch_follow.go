package web

import (
	"cmp"
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// follower sends the events of one request for a watch. The stream of a feed has one watch after another, for each
// selection. Only the request's goroutine uses a follower.
//
// A slow client blocks only this goroutine. The node queues no events for it: every=true replays from the
// history that the node retains anyway.
type follower struct {
	h *handler
	c *call
	// queries has exactly one query, unless they are the views of a feed. releases has the results of checkQuery.
	queries  []tree.Query
	releases []func()
	// keepsResult reports that the request has api.ResumeParameter, and is one of a feed.
	keepsResult bool
	// from is how the current watch begins, and begun reports that it has sent an event.
	from  watchStart
	begun bool
	// paces reports that the last event was sent, and that the request wants a pause after it.
	paces bool
	// lastID is the ID with the hash of the client's result, if the stream has aged and the client wants one.
	lastID string

	// The remaining fields are set by follow. cancel ends ctx, and the stream even within an event. stopWaiting ends it only between events.
	ctx          context.Context
	cancel       context.CancelCauseFunc
	stopWaiting  context.CancelCauseFunc
	age          *streamAge
	access       *watchAccess
	out          *stream
	withPosition func(jsonwrite.Content, cluster.Position) jsonwrite.Content
	milestones   *nodehook.Milestones
	// monitor is nil unless the stream is a feed's.
	monitor *feedMonitor
}

// admit waits for a turn to open the watch, and checks its queries. The caller must call release, even after an error.
func (f *follower) admit(ctx context.Context) error {
	err := f.h.openings.admit(ctx)
	for _, query := range f.queries {
		if err != nil {
			break
		}
		var release func()
		release, err = f.h.checkQuery(ctx, f.c, query)
		f.releases = append(f.releases, release)
	}
	return err
}

func (f *follower) release() {
	for _, release := range f.releases {
		release()
	}
	f.releases = nil
}

// follow streams events until the client disconnects or times out, the stream is too old, or the node is closed.
// It returns an error only if the stream was never opened.
func (f *follower) follow() error {
	h, c := f.h, f.c
	f.ctx, f.cancel = context.WithCancelCause(c.r.Context())
	f.access, f.milestones = &watchAccess{c: c}, nodehook.NewMilestones()
	if h.feed == nil {
		f.access.path = f.queries[0].Path()
	}
	defer f.access.repanic()
	f.out = newStream(permit.BeginStream(c.w), h.cfg, h.framing)
	defer intake.DiscardBody(c.w, c.r)()
	defer f.out.close()
	defer func() { f.monitor.stop() }()
	defer f.cancel(nil)
	var waiting context.Context
	waiting, f.stopWaiting = context.WithCancelCause(f.ctx)
	f.age = newStreamAge(waiting)
	defer f.age.stop()
	f.withPosition = h.positionWriter(c)
	c.memory.Stream()
	var err error
	if h.feed != nil {
		err = f.watchSelections(waiting)
	} else {
		err = f.watchOne(waiting)
	}
	if err == nil || f.out.opened && f.access.selectFailed() {
		return nil // an error event would describe the watch, and could keep the client from reconnecting
	}
	return f.out.end(cmp.Or(f.access.refusal(), c.selected.conceal(err)), f.lastID)
}

// watchSelections watches the selection of a feed, and then each one that replaces it.
func (f *follower) watchSelections(ctx context.Context) error {
	err := f.watchSelection(ctx)
	for attempts := 0; f.out.opened && errors.Is(f.access.refusal(), errOtherQuery); attempts++ {
		if f.begun {
			attempts = 0
		} else if attempts == selectAttempts {
			break
		}
		err = f.reselect(ctx)
		if err == nil {
			err = f.watchSelection(ctx)
		}
	}
	return err
}

// reselect asks the feed for its current selection, and admits that as it has admitted the first.
func (f *follower) reselect(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, f.c.timeout, timeoutError(f.c.timeout))
	defer cancel()
	f.release()
	f.from, f.begun = watchStart{reset: true}, false
	f.c.memory.Busy()
	return f.access.reselect(func() error { return f.h.authorize(f.c, callers) }, func() error {
		f.queries = f.c.selected.queries
		return f.admit(ctx)
	})
}

func (f *follower) watchSelection(ctx context.Context) error {
	ctx, cancel := f.access.during(ctx)
	defer cancel(nil)
	if f.h.feed.hasViews() {
		return f.watchViews(ctx)
	}
	return f.watchOne(ctx)
}

// agePassed asks for one last event, which is a progress event if nothing has changed. The client thus resumes from the
// present. The revision of its last change may have left the history, and a caller that may not read the past can resume
// only if nothing at its paths is newer. In a feed, that event has the results for lastID. agePassed runs on the timer's goroutine.
func (f *follower) agePassed() {
	if f.h.feed != nil && !f.keepsResult {
		f.stopWaiting(errAged) // the next stream begins with a reset anyway
		return
	}
	f.milestones.Finish()
	// A wrapper of the node may withhold that event.
	overdue := time.AfterFunc(f.h.cfg.EventTimeout, func() { f.stopWaiting(errAged) })
	context.AfterFunc(f.ctx, func() { overdue.Stop() })
}

func (f *follower) watchOptions() []cluster.WatchOption {
	return append(f.c.watchOptions(f.from.since), cluster.GuardLinks(f.access.checkLinks), cluster.GuardHistory(f.access.checkPast),
		nodehook.Open(f.h.node.Internals()).ProgressAt(f.milestones))
}

// watchOne sends the events of the only query, until the watch fails, ctx ends or the stream has aged.
func (f *follower) watchOne(ctx context.Context) error {
	c, query, options := f.c, f.queries[0], f.watchOptions()
	encoder := &eventframe.Encoder{
		Resumed: f.from.since != nil, Path: query.Path(), Deltas: c.options.delta, Changes: c.options.changes,
		OnlyChanges: c.options.onlyChanges, OnlyRevisions: c.options.onlyRevisions, OnlyChildren: c.options.onlyChildren,
	}
	if c.selected != nil {
		encoder.View = eventframe.NewView(query, c.pathOrRoot())
	}
	if !encoder.View.NeedsValues() { // results are streamed from the tree
		options = append(options, cluster.OnlyChanges())
	}
	c.memory.Idle()
	for event, err := range f.h.node.Watch(ctx, query, options...) {
		if err == nil {
			err = f.sendOne(encoder, event)
		}
		if err != nil {
			return err
		}
		f.rest(ctx)
	}
	return nil
}

func (f *follower) sendOne(encoder *eventframe.Encoder, event cluster.Event) error {
	event, err := f.begin(event)
	if err != nil {
		return err
	}
	event, visible := encoder.View.Show(event, encoder.Value)
	if !visible {
		return nil
	}
	result := func(j *jsonwrite.Writer) { j.Boolean(event.Exists).Value(eventframe.ResultOf(event)) }
	if f.clientHas(result) {
		encoder.Assume(event)
		err = f.sendUnchanged(event)
	} else {
		before := *encoder
		err = f.send(event, encoder.Compares(event) && eventframe.IsLarge(event), func() (jsonwrite.Content, int64) {
			*encoder = before
			frame := encoder.Frame(event)
			return frame, encoder.Held
		})
	}
	if err != nil {
		return err
	}
	return f.endIfAged(event, result)
}

// watchViews is like watchOne for the views of a feed.
func (f *follower) watchViews(ctx context.Context) error {
	encoder := eventframe.NewViewsEncoder(f.c.selected.names, f.c.selected.queries, f.c.delta)
	f.c.memory.Idle()
	var failed error
	err := nodehook.Open(f.h.node.Internals()).WatchAll(ctx, f.queries, encoder.NeedsValues(), func(head cluster.Event, events []cluster.Event) bool {
		failed = f.sendViews(encoder, head, events)
		if failed == nil {
			clear(events) // they would keep their trees during the pace
			f.rest(ctx)
		}
		return failed == nil
	}, f.watchOptions()...)
	return cmp.Or(failed, err)
}

func (f *follower) sendViews(encoder *eventframe.ViewsEncoder, head cluster.Event, events []cluster.Event) error {
	head, err := f.begin(head)
	for i := 0; i < len(events) && err == nil; i++ {
		events[i], err = f.c.selected.restrict(events[i])
	}
	if err != nil || !encoder.Show(head, events) {
		return err
	}
	defer encoder.Sent(events)
	result := encoder.Whole(events)
	if f.clientHas(result) {
		err = f.sendUnchanged(head)
	} else {
		err = f.send(head, encoder.ComparesLarge(head, events), func() (jsonwrite.Content, int64) { return encoder.Frame(head, events) })
	}
	if err != nil || len(events) < len(f.queries) { // an aged stream gets another event, with the results
		return err
	}
	return f.endIfAged(head, result)
}

// endIfAged returns errAged if event, which has been sent, is the last of the stream. result writes what the client now has.
func (f *follower) endIfAged(event cluster.Event, result jsonwrite.Content) error {
	if !f.age.hasPassed() {
		return nil
	}
	if f.keepsResult {
		f.lastID = f.idWithHash(event.Position(), result)
	}
	return errAged
}

// begin authorizes an event, and returns it as the client may see it.
func (f *follower) begin(event cluster.Event) (cluster.Event, error) {
	f.c.memory.Busy()
	f.paces = false
	if !f.begun {
		event.Reset, event.RolledBack = event.Reset || f.from.reset, event.RolledBack || f.from.rolledBack
	}
	err := f.access.checkEvent(event)
	if err != nil {
		return cluster.Event{}, err
	}
	return f.c.selected.restrict(event)
}

// send sends the frame of event, and opens the stream first if necessary. The other arguments are those of handler.frame.
func (f *follower) send(event cluster.Event, large bool, encode func() (jsonwrite.Content, int64)) error {
	h, c, first := f.h, f.c, !f.out.opened
	if first {
		f.open(event.Revision)
	}
	frame, err := h.frame(f.ctx, c, large, encode)
	if err != nil {
		return err
	}
	frame = f.withPosition(frame, event.Position())
	if first && c.isEventSource() {
		frame = withRetry(frame)
	}
	err = f.out.send(f.ctx, frame)
	if first {
		f.age.start(h.cfg.MaxStreamAge, f.agePassed)
	}
	f.begun, f.paces = true, c.pace > 0
	return err
}

// open commits the response to be a stream, whose first event has the given revision.
func (f *follower) open(revision uint64) {
	if f.h.feed != nil {
		f.monitor = &feedMonitor{h: f.h, recheck: f.access.checkIdle, end: f.stopWaiting, needsLeader: !f.c.requireLeader}
		f.monitor.start(f.c.w.Header(), f.milestones, revision)
	}
	f.out.open(f.access.checkIdle, f.cancel)
}

// rest ends the work for an event, and waits for the request's pace. No events are queued meanwhile: the watch
// continues with the latest result.
func (f *follower) rest(ctx context.Context) {
	f.c.memory.Idle()
	if f.paces {
		select {
		case <-time.After(f.c.pace):
		case <-ctx.Done():
		case <-f.age.young.Done():
		}
	}
}
