package couch

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// feed holds the state of one _changes response.
type feed struct {
	handler *handler
	call    *call
	options feedOptions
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
	f.call.w.Header().Set("X-Accel-Buffering", "no") // disable response buffering in nginx and similar proxies
	f.call.w.WriteHeader(http.StatusOK)              // compression middleware must see the header before a flush
	if f.options.feed == "continuous" {
		return nil
	}
	return f.write([]byte("{\"results\":[\n"))
}

// errFeedComplete signals that the feed is complete.
var errFeedComplete = errors.New("feed is complete")

// send writes changes. It returns errFeedComplete when the limit is reached. Only a continuous feed may
// send more than one non-empty listing.
func (f *feed) send(changed listing) error {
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
	end, _ := marshal(map[string]any{"last_seq": f.at.String(), "pending": f.pending}) // cannot fail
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
	if err := f.open(); err != nil {
		return err
	}
	defer f.finish()
	f.call.memory.Stream()
	if f.send(first) != nil || f.flush() != nil {
		return nil
	}
	for event, err := range f.handler.node.Watch(ctx, tree.Subtree(f.call.db.path), options...) {
		if err != nil || f.advance(ctx, event.Revision) != nil {
			return nil
		}
	}
	return nil
}

// advance sends the changes up to at least revision, or a heartbeat if there are none.
func (f *feed) advance(ctx context.Context, revision uint64) error {
	if err := f.handler.authorize(f.call); err != nil {
		return err
	}
	if err := f.call.require(web.Read, f.call.db.path); err != nil {
		return err
	}
	t, err := f.handler.node.ReadAt(ctx, revision)
	if err != nil {
		return err
	}
	changed, gone := f.changedIn(t)
	for _, made := range f.handler.write(ctx, f.call.db, gone) {
		if made.err != nil {
			return made.err
		}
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

// changedIn advances the feed to t and returns the changed documents that pass the filter, in order. For each
// document that was deleted without a tombstone, by a write that bypassed this package, it returns an
// update that writes one. The deletion then appears as a later change.
func (f *feed) changedIn(t *tree.Tree) (changed []document, gone []update) {
	db, before := f.call.db, f.current
	f.current = t
	touched := db.touched(before, t)
	db.reserve(int64(len(touched)) * documentBytes)
	for id := range touched {
		was, is := db.get(before, id), db.get(t, id)
		_, stands := t.Get(db.at(id)) // the path may now be part of another document
		if was.item.Exists() && !stands && is.changed <= before.Revision() {
			gone = append(gone, writeTombstone(was, before.Revision()))
		} else if len(is.history.ids) > 0 && is.position().compare(f.at) > 0 && (f.options.ids == nil || f.options.ids[id]) {
			changed = append(changed, is)
		}
	}
	slices.SortFunc(changed, func(a, b document) int { return a.position().compare(b.position()) })
	return changed, gone
}
