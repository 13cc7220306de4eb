package fake

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
)

// watch is one open watch. Its goroutine exits when the request is cancelled or the node is killed.
type watch struct {
	cluster *Cluster
	node    string
	// life and ended identify the process on which the watch was opened.
	life  int
	ended <-chan struct{}
	ctx   context.Context
	out   *io.PipeWriter
	// every, changes and onlyChanges are parameters of the HTTP API. progress is the interval of
	// progress events.
	every, changes, onlyChanges bool
	progress                    time.Duration
	view                        view
	// sent is the JSON of the last result. bare is set until a result has been sent.
	sent []byte
	bare bool
	// made counts events, for intermittent bugs.
	made int
}

// openWatch responds with a stream of events.
func (c *Cluster) openWatch(request *http.Request, id string) (*http.Response, error) {
	query := request.URL.Query()
	progress, err := duration(query.Get("progress"))
	if err != nil {
		return nil, err
	}
	reader, writer := io.Pipe()
	strict := query.Get("end-when-slow") == "true"
	w := &watch{
		cluster: c, node: id, ctx: request.Context(), out: writer, bare: true, progress: progress,
		every: strict || query.Get("every") == "true", changes: query.Get("changes") == "true", onlyChanges: query.Get("only-changes") == "true",
		view: newView(query),
	}
	since, err := strconv.ParseUint(cmp.Or(request.Header.Get("Last-Event-ID"), "0"), 10, 64)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	w.life, w.ended = c.mu.nodes[id].kills, c.mu.nodes[id].ended
	c.mu.Unlock()
	go func() { writer.CloseWithError(w.run(since)) }()
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: reader, Request: request,
	}, nil
}

// run sends the current result and then each change.
func (w *watch) run(since uint64) error {
	if err := w.begin(since); err != nil {
		return err
	}
	for {
		changes, changed := w.cluster.changesSince(w.view.tree.Revision)
		if err := w.sendChanges(changes, false); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-time.After(w.progress):
			if err := w.send("progress", map[string]any{"revision": w.view.tree.Revision}); err != nil {
				return err
			}
		case <-w.ended:
			return errReset
		case <-w.ctx.Done():
			return w.ctx.Err()
		}
		if err := w.cluster.awaitResume(w.ctx, w.node); err != nil {
			return err
		}
	}
}

// begin sends the current result, or the changes since a revision.
func (w *watch) begin(since uint64) error {
	all, _ := w.cluster.changesSince(0)
	if since == 0 {
		w.view.follow(all)
		return w.event(nil, true)
	}
	at := since
	switch w.cluster.bug {
	case WatchTwice:
		at--
	case WatchForgets:
		w.cluster.mu.Lock()
		at = w.cluster.mu.tree.Revision
		w.cluster.mu.Unlock()
	}
	seen := 0
	for seen < len(all) && all[seen].revision <= at {
		seen++
	}
	w.view.follow(all[:seen])
	w.view.tree.Revision = at
	w.sent, w.bare = w.view.result(), false
	return w.sendChanges(all[seen:], true)
}

// sendChanges sends an event for each revision, or only for the last. If sync is set, the last event is
// marked as synced.
func (w *watch) sendChanges(changes []change, sync bool) error {
	synced := false
	for len(changes) > 0 {
		now := changes
		if w.every {
			now = changes[:1]
		}
		changes = changes[len(now):]
		touched := w.view.follow(now)
		// The root changes with every revision.
		if (!touched || !w.view.isRoot() && !w.bare && bytes.Equal(w.sent, w.view.result())) && !w.unrelated() {
			continue
		}
		synced = sync && len(changes) == 0
		if err := w.event(now, synced); err != nil {
			return err
		}
	}
	if sync && !synced {
		return w.send("synced", map[string]any{"revision": w.view.tree.Revision, "synced": true})
	}
	return nil
}

// unrelated reports whether the bug WatchUnrelated sends an event without a change.
func (w *watch) unrelated() bool {
	w.made++
	return w.cluster.bug == WatchUnrelated && w.made%bugEvery == 0
}

// event sends a result with its changes.
func (w *watch) event(changes []change, synced bool) error {
	w.made++
	data := map[string]any{"revision": w.view.tree.Revision, "exists": w.view.exists()}
	if !w.onlyChanges || w.bare {
		w.sent = w.view.result()
		data["result"] = json.RawMessage(w.sent)
	}
	w.bare = false
	if synced {
		data["synced"] = true
	}
	if w.changes || w.onlyChanges {
		data["changes"], data["reasons"] = w.parts(changes)
	}
	if w.isFaultyFeed(SkippingFeed) || w.cluster.bug == WatchGap && w.every && !w.view.isRoot() && w.made%bugEvery == 0 {
		return nil
	}
	return w.send("", data)
}

// parts returns the changed parts and their reasons.
func (w *watch) parts(changes []change) (parts []history.Change, reasons []string) {
	for _, c := range changes {
		parts = append(parts, c.parts...)
		reasons = append(reasons, c.reasons...)
	}
	if w.isFaultyFeed(ForkedFeed) && len(parts) > 0 {
		parts = []history.Change{{Path: "forked", New: json.RawMessage("1")}}
	}
	return parts, reasons
}

// isFaultyFeed reports whether the given bug hits this event of a change feed.
func (w *watch) isFaultyFeed(bug Bug) bool {
	return w.cluster.bug == bug && w.view.isRoot() && w.node == w.cluster.ids[0] && w.made%bugEvery == 0
}

// send writes one event.
func (w *watch) send(name string, data map[string]any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	if name != "" {
		name = "event: " + name + "\n"
	}
	_, err = fmt.Fprintf(w.out, "%sid: %d\ndata: %s\n\n", name, w.view.tree.Revision, text)
	return err
}

// changesSince returns the changes after a revision, and a channel that is closed at the next one.
func (c *Cluster) changesSince(revision uint64) ([]change, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	log := c.mu.log
	at := len(log)
	for at > 0 && log[at-1].revision > revision {
		at--
	}
	return log[at:len(log):len(log)], c.mu.changed
}

// view is the part of the tree that a query covers.
type view struct {
	path  string
	count bool
	field string
	// tree holds the items at and under path.
	tree *model.Tree
}

// newView parses a query. It supports only the forms that the workloads use.
func newView(query url.Values) view {
	v := view{path: slashed(query.Get("path")), tree: model.New()}
	var form struct {
		Children json.RawMessage            `json:"_"`
		Where    map[string]json.RawMessage `json:"where"`
	}
	// A query that is not an object selects the whole value.
	_ = json.Unmarshal([]byte(query.Get("query")), &form)
	v.count = string(form.Children) == `"$count"`
	for field := range form.Where {
		v.field = field
	}
	return v
}

func (v *view) isRoot() bool { return v.path == "" }

// follow applies changes, and reports whether any is in the view.
func (v *view) follow(changes []change) (touched bool) {
	for _, c := range changes {
		unseen := func(part history.Change) bool {
			return !v.isRoot() && !strings.HasPrefix(slashed(part.Path)+"/", v.path+"/")
		}
		within := slices.DeleteFunc(slices.Clone(c.parts), unseen)
		if err := v.tree.Follow(within, c.revision); err != nil {
			panic("fake: invalid change: " + err.Error())
		}
		touched = touched || v.isRoot() || len(within) > 0
	}
	return touched
}

func (v *view) exists() bool { return v.tree.Has(v.path) }

// result returns the JSON of the result.
func (v *view) result() []byte { return jsonOf(model.Value{JSON: v.value(), Is: true}) }

func (v *view) value() any {
	at, _ := v.tree.Get(v.path)
	members, isObject := at.JSON.(map[string]any)
	switch {
	case !isObject:
		return at.JSON
	case v.count:
		return len(members)
	}
	for key, member := range members {
		fields, _ := member.(map[string]any)
		if _, has := fields[v.field]; v.field != "" && !has {
			delete(members, key)
		}
	}
	return members
}
