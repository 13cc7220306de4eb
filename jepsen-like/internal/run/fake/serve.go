package fake

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
)

// errorStatuses maps the HTTP API's error codes to their statuses.
var errorStatuses = map[string]int{
	"not_found": http.StatusNotFound,
	"exists":    http.StatusConflict,
	"conflict":  http.StatusPreconditionFailed,
	"no_leader": http.StatusServiceUnavailable,
	"busy":      http.StatusTooManyRequests,
	"internal":  http.StatusInternalServerError,
}

// invalid returns the response to a malformed request.
func invalid(err error) (int, any, error) {
	return http.StatusBadRequest, map[string]any{"code": "invalid", "detail": err.Error()}, nil
}

// reject returns a rejection at a revision.
func reject(code string, revision uint64) (int, any, error) {
	return errorStatuses[code], map[string]any{"code": code, "revision": revision, "detail": code}, nil
}

// serve handles a request that has arrived at a node.
func (c *Cluster) serve(request *http.Request, id string) (int, any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireLocked()
	c.rememberLocked()
	c.mu.nodes[id].served++
	item, isState := strings.CutPrefix(request.URL.Path, "/v1/state/")
	linearizable := request.URL.Query().Get("read") == "linearizable"
	switch {
	case request.URL.Query().Has("retry-since"): // as a release without idempotency keys responds
		return invalid(errors.New("unknown parameter retry-since"))
	case linearizable && !c.ledLocked():
		return reject("no_leader", 0)
	case request.URL.Path == "/v1/status":
		return http.StatusOK, c.statusLocked(id), nil
	case request.URL.Path == "/v1/query":
		return c.queryLocked(request)
	case request.URL.Path == "/v1/outcome":
		return c.outcomeLocked(request)
	case request.URL.Path == "/v1/backup":
		return c.backupLocked()
	case request.URL.Path == "/v1/restore":
		return c.restoreLocked(request)
	case isState && request.Method == http.MethodGet:
		return c.readLocked(c.seenLocked(id, request.URL.Query()), item, linearizable)
	case !isState && request.URL.Path != "/v1/transaction":
		return reject("not_found", 0)
	}
	w, err := parseWrite(request, item)
	if err != nil {
		return invalid(err)
	}
	return c.writeLocked(w, id)
}

// queryLocked handles a query of a form that view supports.
func (c *Cluster) queryLocked(request *http.Request) (int, any, error) {
	var body struct {
		Query json.RawMessage `json:"query"`
		Path  string          `json:"path"`
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		return invalid(err)
	}
	v := newView(url.Values{"query": {string(body.Query)}, "path": {body.Path}})
	v.tree = c.mu.tree
	return http.StatusOK, map[string]any{"revision": c.mu.tree.Revision, "result": v.value(), "exists": v.exists()}, nil
}

// seenLocked returns the tree that a read with these parameters sees on a node.
func (c *Cluster) seenLocked(id string, query url.Values) *model.Tree {
	linearizable, waits := query.Get("read") == "linearizable", query.Has("revision")
	switch {
	case linearizable && c.bug == StaleRead,
		!linearizable && c.bug == BackwardRead,
		waits && c.bug == IgnoredRevision:
		return c.mu.old
	case !linearizable && !waits && c.bug == StuckNode && id == c.ids[0] && c.mu.tree.Revision >= stuckAt:
		return c.mu.stuck
	}
	return c.mu.tree
}

// rememberLocked keeps old trees for the bugs that need them.
func (c *Cluster) rememberLocked() {
	if c.bug == StuckNode && c.mu.tree.Revision < stuckAt {
		c.mu.stuck = c.mu.tree.Clone()
	}
	if time.Since(c.mu.oldTime) > staleness {
		c.mu.old, c.mu.oldTime = c.mu.tree.Clone(), time.Now()
	}
}

func (c *Cluster) statusLocked(id string) map[string]any {
	status := map[string]any{
		"id": id, "role": "follower", "term": 1, "ready": true,
		"revision": c.mu.tree.Revision, "digest": fmt.Sprintf("digest-%d", c.mu.tree.Revision),
	}
	if id == c.mu.leader && c.ledLocked() {
		status["role"] = "leader"
	}
	if c.bug == DivergedForAWhile && id == c.ids[0] && c.mu.tree.Revision < divergedUntil {
		status["digest"] = "another for a while"
	}
	if c.bug == Diverged && id == c.ids[0] {
		status["digest"] = "another"
	}
	if c.bug == NeverReady && c.mu.nodes[id].kills > 0 {
		status["ready"] = false
	}
	return status
}

// readLocked returns an item with its descendants, subject to the cluster's bug.
func (c *Cluster) readLocked(tree *model.Tree, item string, linearizable bool) (int, any, error) {
	v, modified := tree.Get(item)
	if old, _ := c.mu.old.Get(item); linearizable && c.bug == StaleValue && old.Is {
		v = old
	}
	if c.bug == Nonsense && tree.Revision%bugEvery == 1 {
		return reject("internal", 0)
	}
	if !v.Is {
		return reject("not_found", tree.Revision)
	}
	if members, ok := v.JSON.(map[string]any); ok && c.bug == MissingMember {
		delete(members, strings.TrimPrefix(c.oldestLocked(item), item+"/"))
	}
	return http.StatusOK, map[string]any{"revision": tree.Revision, "modified": modified, "value": v.JSON}, nil
}

// Connection errors. As on a real network, a failure to connect is a net.OpError with the Op
// "dial".
var (
	errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	errReset   = &net.OpError{Op: "read", Net: "tcp", Err: errors.New("connection reset by peer")}
)

// RoundTrip serves a request as the node in its URL would.
func (c *Cluster) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		defer request.Body.Close()
	}
	id := request.URL.Host
	life, up := c.life(id)
	if !up {
		return nil, errRefused
	}
	time.Sleep(latency)
	if err := c.awaitResume(request.Context(), id); err != nil {
		return nil, err
	}
	if now, up := c.life(id); !up || now != life {
		return nil, errReset
	}
	if request.URL.Path == "/v1/watch" {
		return c.openWatch(request, id)
	}
	status, body, err := c.serve(request, id)
	if err != nil {
		return nil, err
	}
	time.Sleep(latency)
	if now, up := c.life(id); !up || now != life {
		return nil, errReset
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(text)), Request: request,
	}, nil
}

// life identifies a node's current process by its number of kills.
func (c *Cluster) life(id string) (kills int, up bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.mu.nodes[id]
	return n.kills, n.up
}

// awaitResume waits while the node is paused.
func (c *Cluster) awaitResume(ctx context.Context, id string) error {
	c.mu.Lock()
	resumed := c.mu.nodes[id].resumed
	c.mu.Unlock()
	if resumed == nil {
		return nil
	}
	select {
	case <-resumed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// saved is a backup: a tree and its items' lifetimes.
type saved struct {
	tree      *model.Tree
	lifetimes map[string]life
}

// backupLocked responds with the number of a backup that the cluster keeps in memory.
func (c *Cluster) backupLocked() (int, any, error) {
	tree := c.mu.tree
	if c.bug == OldBackup {
		tree = c.mu.old
	}
	c.mu.backups = append(c.mu.backups, saved{tree.Clone(), maps.Clone(c.mu.lifetimes)})
	return http.StatusOK, len(c.mu.backups), nil
}

// ReadBackup returns a backup's revision and its content as JSON.
func (c *Cluster) ReadBackup(_ context.Context, backup []byte) (revision uint64, root json.RawMessage, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.savedLocked(backup)
	if err != nil {
		return 0, nil, err
	}
	whole, _ := s.tree.Get("")
	return s.tree.Revision, jsonOf(whole), nil
}

func (c *Cluster) savedLocked(backup []byte) (saved, error) {
	var number int
	if err := json.Unmarshal(backup, &number); err != nil || number < 1 || number > len(c.mu.backups) {
		return saved{}, fmt.Errorf("there is no backup %.20q", backup)
	}
	return c.mu.backups[number-1], nil
}

// restoreLocked replaces the state with a backup.
func (c *Cluster) restoreLocked(request *http.Request) (int, any, error) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return invalid(err)
	}
	s, err := c.savedLocked(body)
	if err != nil {
		return invalid(err)
	}
	if !c.ledLocked() {
		return reject("no_leader", 0)
	}
	whole, _ := s.tree.Get("")
	if now, _ := c.mu.tree.Get(""); c.bug == MergingRestore {
		members := maps.Clone(now.JSON.(map[string]any))
		maps.Copy(members, whole.JSON.(map[string]any))
		whole.JSON = members
	}
	c.applyLocked(model.Effect{"": whole}, byWrite)
	c.mu.lifetimes = maps.Clone(s.lifetimes)
	return http.StatusOK, map[string]any{"revision": c.mu.tree.Revision}, nil
}

var functions = map[string]history.Function{
	http.MethodPost:   history.Insert,
	http.MethodPatch:  history.Update,
	http.MethodPut:    history.Put,
	http.MethodDelete: history.Remove,
}

// parseWrite decodes a write to an item, or a transaction.
func parseWrite(request *http.Request, item string) (w history.Request, err error) {
	query := request.URL.Query()
	for name, to := range map[string]*time.Duration{"timeout": &w.Timeout, "ttl": &w.TTL, "ephemeral": &w.Ephemeral} {
		if *to, err = duration(query.Get(name)); err != nil {
			return w, err
		}
	}
	w.While = slashed(query.Get("while"))
	if held, token, found := strings.Cut(query.Get("if-held"), ":"); found {
		w.Held = slashed(held)
		if w.Token, err = strconv.ParseUint(token, 10, 64); err != nil {
			return w, err
		}
	}
	if item == request.URL.Path {
		return w, parseTransaction(request, &w)
	}
	w.Function, w.Item = functions[request.Method], item
	if condition := request.Header.Get("If-Match"); condition != "" {
		if w.IfMatch, err = strconv.ParseUint(condition, 10, 64); err != nil {
			return w, err
		}
	}
	if w.Function == history.Remove {
		return w, nil
	}
	return w, parseNumber(request, &w)
}

func duration(text string) (time.Duration, error) { return time.ParseDuration(cmp.Or(text, "0")) }

// slashed converts a path parameter to an item name.
func slashed(path string) string { return strings.ReplaceAll(path, ".", "/") }

// parseNumber decodes a body that is a number, or an object with one numeric field.
func parseNumber(request *http.Request, w *history.Request) error {
	var body json.RawMessage
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		return err
	}
	if json.Unmarshal(body, &w.Number) == nil {
		return nil
	}
	var fields map[string]int64
	err := json.Unmarshal(body, &fields)
	for field, number := range fields {
		w.Field, w.Number = field, number
	}
	return err
}

func parseTransaction(request *http.Request, w *history.Request) error {
	var body struct{ If, Then []map[string]json.RawMessage }
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		return err
	}
	w.Function = history.Transact
	for _, form := range body.If {
		clause, err := parseClause(form, history.Missing, history.Unmodified)
		if err != nil {
			return err
		}
		w.If = append(w.If, clause)
	}
	for _, form := range body.Then {
		clause, err := parseClause(form, history.Set, history.Add, history.Append)
		if err != nil {
			return err
		}
		w.Then = append(w.Then, clause)
	}
	return nil
}

// parseClause decodes a "matches" clause or one of the known functions.
func parseClause(form map[string]json.RawMessage, known ...history.Function) (history.Clause, error) {
	clause := history.Clause{Value: form["value"], Result: form["result"]}
	path := form["path"]
	if clause.Query = form[string(history.Matches)]; clause.Query != nil {
		clause.Function = history.Matches
	} else if at := slices.IndexFunc(known, func(f history.Function) bool { return form[string(f)] != nil }); at >= 0 {
		clause.Function, path = known[at], form[string(known[at])]
	} else {
		return clause, fmt.Errorf("unknown clause %v", form)
	}
	var keys []string
	if err := json.Unmarshal(path, &keys); err != nil {
		return clause, err
	}
	clause.Item = strings.Join(keys, "/")
	if since := form["since"]; since != nil {
		return clause, json.Unmarshal(since, &clause.Since)
	}
	return clause, nil
}
