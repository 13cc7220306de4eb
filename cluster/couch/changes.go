package couch

import (
	"bufio"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/account"
)

// position is a sequence ID of the changes feed. Each document appears in the feed once, at the position
// of its latest change.
type position struct {
	// revision is a tree revision. id orders the documents changed in the same revision.
	revision uint64
	id       string
}

// afterAllIDs sorts after every document ID, because IDs are valid UTF-8.
const afterAllIDs = "\xff"

// String returns the wire form: "17-items.5", or "17" for the end of revision 17.
func (p position) String() string {
	if p.id == afterAllIDs {
		return strconv.FormatUint(p.revision, 10)
	}
	return strconv.FormatUint(p.revision, 10) + "-" + p.id
}

// parsePosition is the inverse of position.String.
func parsePosition(text string) (position, error) {
	number, id, within := strings.Cut(text, "-")
	revision, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return position{}, badRequest("Malformed sequence supplied in 'since' parameter: %.60q", text)
	}
	if !within {
		id = afterAllIDs
	}
	return position{revision, id}, nil
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.revision, other.revision), strings.Compare(p.id, other.id))
}

// position returns the position of the document's latest change.
func (d document) position() position { return position{d.changed, d.id} }

// changes serves _changes as a normal, longpoll or continuous feed.
func (h *handler) changes(c *call) error {
	options, err := c.parseFeedOptions()
	if err != nil {
		return err
	}
	t, err := h.node.ReadAt(c.ctx, options.since.revision) // the client must never see an older state
	if err != nil {
		return err
	}
	x := h.indexes.get(c.db, t, c.memory.Account())
	t = x.tree
	if options.now {
		options.since = c.db.last(t)
	}
	f := &feed{handler: h, call: c, options: options, current: t, at: options.since, out: bufio.NewWriterSize(c, chunkBytes)}
	first := f.changedSince(x, options.since)
	if options.feed == "normal" || options.feed == "longpoll" && first.len > 0 {
		return f.list(first)
	}
	return f.follow(first)
}

// feedOptions holds the parameters of a _changes request.
type feedOptions struct {
	feed        string
	since       position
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
		if a.since, err = parsePosition(since); err != nil {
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

// parseFeedTimes parses the timeout and heartbeat parameters.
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

// parseFeedFilter parses the _doc_ids filter.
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

// line returns the encoded feed row for a document.
func (f *feed) line(found document) ([]byte, error) {
	row := change{
		Seq: found.position().String(), ID: found.id, Deleted: found.deleted(),
		Changes: []listed{{Rev: found.history.revision()}},
	}
	if f.options.allLeaves && len(found.closed.ids) > 0 {
		row.Changes = append(row.Changes, listed{Rev: found.closed.revision()})
	}
	if f.options.includeDocs {
		var err error
		if row.Doc, err = found.body(f.call.db, false); err != nil {
			return nil, err
		}
	}
	return marshal(row)
}
