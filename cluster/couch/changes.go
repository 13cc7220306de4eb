package couch

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/longpoll"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/descriptors"
	"example.com/gstate/tree"
)

// changes serves _changes as a normal, longpoll or continuous feed.
func (h *handler) changes(c *call) error {
	options, err := c.parseFeedOptions()
	if err != nil {
		return err
	}
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	// The protocol's reset, for a sequence from a cluster that this one has replaced, is to rewind the feed.
	sequences, since := h.sequencer(), options.since.position
	if sequences.isForeign(options.since) {
		since = feedStart
	}
	if t.Revision() < since.revision { // the client must never see an older state
		if t, err = h.node.Read(c.ctx); err != nil {
			return err
		}
	}
	if t.Revision() < since.revision || since != feedStart && h.isReissued(c.ctx, options.since) { // the sequence is not from this history
		since = feedStart
	}
	x, err := h.settledIndex(c, t)
	if err != nil {
		return err
	}
	t = x.tree
	if options.now {
		since = c.db.last(t)
	}
	f := &feed{handler: h, call: c, options: options, sequences: sequences, current: t, at: since, out: bufio.NewWriterSize(c, chunkBytes)}
	first := f.changedSince(x, since)
	if options.feed == "normal" || options.feed == "longpoll" && first.len > 0 {
		return f.list(first)
	}
	return f.follow(first)
}

type feedOptions struct {
	feed        string
	since       sequence
	now         bool // since=now: start at the database's current position
	limit       int
	descending  bool
	includeDocs bool
	allLeaves   bool // style=all_docs
	// ids is the _doc_ids filter, or nil for all documents.
	ids map[string]bool
	// heartbeat is the keep-alive interval. If it is zero, the feed ends after timeout.
	heartbeat, timeout time.Duration
}

const (
	// MinHeartbeat is the shortest "heartbeat" interval that a changes feed
	// accepts. A shorter one gets status 400.
	MinHeartbeat = time.Second
	// defaultFeedTime is CouchDB's default for both timeout and heartbeat=true.
	defaultFeedTime = time.Minute
)

// parseFeedOptions parses the parameters of _changes. Like CouchDB, it ignores unknown ones.
func (c *call) parseFeedOptions() (a feedOptions, err error) {
	a.feed, a.descending, a.includeDocs = cmp.Or(c.query.Get("feed"), "normal"), c.flag("descending"), c.flag("include_docs")
	if !slices.Contains([]string{"normal", "longpoll", "continuous"}, a.feed) {
		return a, badRequest("feed %.40q is not normal, longpoll or continuous", a.feed)
	}
	a.allLeaves = c.query.Get("style") == "all_docs"
	since := cmp.Or(c.query.Get("since"), "0")
	if strings.HasPrefix(since, `"`) { // only then is a final quote not part of the ID
		if err := decode([]byte(since), &since); err != nil {
			return a, err
		}
	}
	if a.now = since == "now"; !a.now {
		if a.since, err = parseSequence(since); err != nil {
			return a, err
		}
	}
	if a.limit, err = c.number("limit", 1<<31-1); err != nil {
		return a, err
	}
	a.limit = max(a.limit, 1) // CouchDB treats limit=0 as 1
	if err := c.parseFeedTimes(&a); err != nil {
		return a, err
	}
	return a, c.parseFeedFilter(&a)
}

func (c *call) parseFeedTimes(a *feedOptions) error {
	timeout, err := c.number("timeout", int(defaultFeedTime.Milliseconds()))
	if err != nil {
		return err
	}
	a.timeout = min(time.Duration(timeout)*time.Millisecond, defaultFeedTime)
	switch c.query.Get("heartbeat") {
	case "", "false":
	case "true":
		a.heartbeat = defaultFeedTime
	default:
		heartbeat, err := c.number("heartbeat", 0)
		a.heartbeat = time.Duration(heartbeat) * time.Millisecond
		if err != nil || a.heartbeat < MinHeartbeat {
			return badRequest("heartbeat %.40q must be a number of milliseconds, at least %d", c.query.Get("heartbeat"), MinHeartbeat.Milliseconds())
		}
	}
	return nil
}

func (c *call) parseFeedFilter(a *feedOptions) error {
	filter := c.query.Get("filter")
	if filter == "" {
		return nil
	}
	if filter != "_doc_ids" {
		return forbidden("filter %.40q is not supported: only _doc_ids is", filter)
	}
	var body struct {
		IDs []string `json:"doc_ids"`
	}
	var err error
	if c.r.Method == http.MethodPost {
		err = c.readBody(&body)
		c.memory.ReleaseBody() // a feed may stay open indefinitely
		c.memory.Repeatable()
	} else {
		err = decode([]byte(c.query.Get("doc_ids")), &body.IDs)
	}
	a.ids = make(map[string]bool)
	bytes := int(c.memory.Held(account.Watches))
	for _, id := range body.IDs {
		a.ids[id], bytes = true, bytes+len(id)+idBytes
	}
	return cmp.Or(err, c.memory.Retain(int64(bytes)))
}

// change is one row of a changes feed.
type change struct {
	Seq     string          `json:"seq"`
	ID      string          `json:"id"`
	Changes []listed        `json:"changes"`
	Deleted bool            `json:"deleted,omitempty"`
	Doc     json.RawMessage `json:"doc,omitempty"`
}

func (f *feed) line(found document) ([]byte, error) {
	row := change{
		Seq: f.sequences.format(found.position()), ID: found.id, Deleted: found.deleted(),
		Changes: []listed{{Rev: found.history.revision()}},
	}
	if f.options.allLeaves {
		for _, closed := range found.closed {
			row.Changes = append(row.Changes, listed{Rev: closed.revision()})
		}
	}
	if f.options.includeDocs {
		var err error
		if row.Doc, err = found.body(f.call.db, false); err != nil {
			return nil, err
		}
	}
	return marshal(row)
}

type feed struct {
	handler *handler
	call    *call
	options feedOptions
	// sequences formats the feed's positions.
	sequences sequencer
	// current is the tree whose changes are being sent. The client has those up to at.
	current *tree.Tree
	at      position
	out     *bufio.Writer
	// sent counts the changes sent, and pending those omitted because of the limit.
	sent, pending int
}

// changedSince returns the documents of x that changed after since, ordered by position.
func (f *feed) changedSince(x index, since position) listing {
	if f.options.ids == nil {
		return x.listing(f.call.db, x.byChange, x.byChange.rank(since, true), x.byChange.len())
	}
	var changed []position
	for id := range f.options.ids {
		if at, listed, _ := f.call.db.entry(x.tree, id); listed && at.compare(since) > 0 {
			changed = append(changed, at)
		}
	}
	slices.SortFunc(changed, position.compare)
	return x.listing(f.call.db, sortedOf(changed), 0, len(changed))
}

// list writes a complete response with the given changes.
func (f *feed) list(changed listing) error {
	if f.options.descending {
		changed = changed.reversed()
	}
	if err := f.open(); err != nil {
		return err
	}
	_ = f.send(changed)
	f.finish()
	return nil
}

// open writes the headers and the start of the response.
func (f *feed) open() error {
	f.call.w.Header().Set("Content-Type", "application/json")
	// Compressing middleware and proxies would hold the changes and heartbeats back.
	f.call.w.Header().Set("Cache-Control", "must-revalidate, no-transform")
	f.call.w.Header().Set("X-Accel-Buffering", "no") // disable response buffering in nginx and similar proxies
	f.call.w.WriteHeader(http.StatusOK)              // compression middleware must see the header before a flush
	if f.options.feed == "continuous" {
		return nil
	}
	return f.write([]byte("{\"results\":[\n"))
}

var errFeedComplete = errors.New("feed is complete")

// send writes changes. It returns errFeedComplete when the limit is reached. Only a continuous feed may
// send more than one non-empty listing.
func (f *feed) send(changed listing) error {
	f.sequences = f.handler.upTo(f.call.r.Context(), f.sequences, max(f.at.revision, f.call.db.last(f.current).revision))
	for n := range changed.len {
		if err := context.Cause(f.call.r.Context()); err != nil {
			return err
		}
		found := changed.at(n)
		line, err := f.line(found)
		if err != nil {
			return err
		}
		// Clients such as nano parse the array line by line, and expect the comma at the end of a row.
		if f.options.feed != "continuous" && n+1 < changed.len && f.sent+1 != f.options.limit {
			line = append(line[:len(line)-1], ",\n"...)
		}
		if err := f.write(line); err != nil {
			return err
		}
		f.sent, f.at = f.sent+1, found.position()
		if f.sent == f.options.limit {
			f.pending = changed.len - n - 1
			return errFeedComplete
		}
	}
	if last := f.call.db.last(f.current); last.compare(f.at) > 0 {
		f.at = last
	}
	return nil
}

// finish writes the end of the response, however the feed ended, so that the client can resume.
func (f *feed) finish() {
	end, _ := marshal(map[string]any{"last_seq": f.sequences.format(f.at), "pending": f.pending}) // cannot fail
	if f.options.feed != "continuous" {
		end = append([]byte("],\n"), end[1:]...)
	}
	_ = errors.Join(f.write(end), f.out.Flush()) // an error cannot be reported to the client
}

func (f *feed) write(piece []byte) error {
	_, err := f.out.Write(piece)
	return err
}

// flush sends the buffered output and clears the write deadline. HTTP/2 resets the stream when a deadline
// passes, even between writes.
func (f *feed) flush() error {
	control := http.NewResponseController(f.call.w)
	err := f.out.Flush()
	// A long poll works without flushing, because its response ends with the first change.
	if flushErr := control.Flush(); err == nil && !errors.Is(flushErr, http.ErrNotSupported) {
		err = flushErr
	}
	_ = control.SetWriteDeadline(time.Time{})
	f.call.memory.Idle()
	f.call.memory.Keep(f.current) // the next changes are found by comparing with it
	return err
}

// maxIdle is the longest time for which a feed sends nothing. It is below nginx's default read timeout
// of 60 s, which CouchDB's default heartbeat and timeout would just exceed.
const maxIdle = 45 * time.Second

// follow sends the changes in first, then streams new changes as they happen.
func (f *feed) follow(first listing) error {
	if err := web.CheckStreaming(f.call.w); err != nil && f.options.feed == "continuous" {
		return err
	}
	if !descriptors.MayWait(f.call.r.Context(), len(f.handler.feeds)) {
		f.call.w.Header().Set("Connection", "close")
		return &couchError{http.StatusTooManyRequests, "too_many_requests", descriptors.WaitReason}
	}
	select {
	case f.handler.feeds <- struct{}{}:
		defer func() { <-f.handler.feeds }()
	default:
		return errFeeds
	}
	ctx, options := f.call.r.Context(), []cluster.WatchOption{cluster.OnlyChanges()}
	options = append(options, cluster.Progress(min(cmp.Or(f.options.heartbeat, maxIdle), maxIdle)))
	if f.options.heartbeat == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, f.options.timeout, errFeedComplete)
		defer cancel()
	}
	if err := f.call.permit.Confirm(); err != nil {
		return err
	}
	f.call.w = permit.BeginStream(f.call.w)
	if f.options.ids == nil || f.call.r.Method != http.MethodPost { // otherwise the filter has read the body
		defer intake.DiscardBody(f.call.w, f.call.r)()
	}
	if err := f.open(); err != nil {
		return err
	}
	defer f.finish()
	f.call.memory.Stream()
	if f.send(first) != nil || f.flush() != nil {
		return nil
	}
	longpoll.SetWaiting(ctx, true)
	// The age ends only the wait for the next change, so it interrupts no write of a tombstone.
	waiting, stop := context.WithTimeout(ctx, intake.StreamAge(f.handler.cfg.MaxStreamAge))
	defer stop()
	for event, err := range f.handler.node.Watch(waiting, tree.Subtree(f.call.db.path), options...) {
		if err != nil || f.advance(ctx, event.Revision) != nil {
			return nil
		}
	}
	return nil
}

// advance sends the changes up to at least revision, or a heartbeat if there are none.
func (f *feed) advance(ctx context.Context, revision uint64) error {
	t, err := f.handler.node.ReadAt(ctx, revision)
	if err != nil {
		return err
	}
	// The tree comes first, because it must not be newer than the permission.
	if err := f.call.permit.Renew(); err != nil {
		return err
	}
	if err := f.call.require(web.Read, f.call.db.path); err != nil {
		return err
	}
	if f.sequences.origin == "" { // the cluster may have got its identity meanwhile
		f.sequences = f.handler.sequencer()
	}
	before := f.current
	changed, gone := f.changedIn(t)
	// After a failure the client reconnects, and its next feed writes the tombstones.
	err = f.handler.settleAll(ctx, f.call.db, before, gone)
	if err != nil {
		return err
	}
	var uncopied []string
	for _, found := range changed {
		if found.needsCopy() {
			uncopied = append(uncopied, found.id)
		}
	}
	_ = f.handler.settleAll(ctx, f.call.db, t, uncopied) // what fails is left to the next feed
	// Those writes may have waited.
	err = f.call.permit.ConfirmIfOld()
	if err != nil {
		return err
	}
	if f.options.feed == "longpoll" && len(changed) > 0 {
		longpoll.SetWaiting(ctx, false) // an array that is canceled halfway is no valid JSON
	}
	if err := f.send(listingOf(changed)); err != nil {
		return err
	}
	if len(changed) == 0 {
		err = f.write([]byte("\n"))
	} else if f.options.feed == "longpoll" {
		err = errFeedComplete
	}
	return errors.Join(err, f.flush())
}

// changedIn is changedBetween for the documents that the feed has yet to send, in order. It advances the feed to t.
func (f *feed) changedIn(t *tree.Tree) (changed []document, gone []string) {
	db := f.call.db
	changed, gone = db.changedBetween(f.current, t)
	// A database that was removed gets no tombstones, so the feed reports its documents' deletions without them.
	// A replicator would fail to fetch those revisions.
	root, _ := t.Get(db.path)
	if !f.options.allLeaves && (root.Kind() != tree.Object || !db.isSame(f.current, t)) {
		for _, id := range gone {
			changed = append(changed, document{id: id, history: db.get(f.current, id).history.next(tree.Value{}, true), changed: t.Revision()})
		}
	}
	f.current = t
	changed = slices.DeleteFunc(changed, func(d document) bool {
		return d.position().compare(f.at) <= 0 || f.options.ids != nil && !f.options.ids[d.id]
	})
	slices.SortFunc(changed, func(a, b document) int { return a.position().compare(b.position()) })
	return changed, gone
}

// changedBetween returns the documents of t that have changed since before. gone has the IDs of those
// that a write which bypassed this package has deleted, or replaced with an item that is no document.
// Their tombstones appear as later changes.
func (d database) changedBetween(before, t *tree.Tree) (changed []document, gone []string) {
	touched := d.touched(before, t)
	d.reserve(int64(len(touched)) * documentBytes)
	for id := range touched {
		was, is := d.get(before, id), d.get(t, id)
		if was.item.Exists() && !is.item.Exists() && !d.isContent(t, id) && is.changed <= before.Revision() {
			gone = append(gone, id)
		} else if len(is.history.ids) > 0 {
			changed = append(changed, is)
		}
	}
	return changed, gone
}
