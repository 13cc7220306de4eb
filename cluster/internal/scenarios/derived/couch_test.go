package derived

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// couchRow is a row of a changes feed, or its end.
type couchRow struct {
	LastSeq string `json:"last_seq"`
	ID      string `json:"id"`
	Deleted bool   `json:"deleted"`
	Doc     record `json:"doc"`
	Error   string `json:"error"`
}

// couchCopy is a client's copy of the database.
type couchCopy struct {
	documents map[string]string
	since     string
}

func (c *couchCopy) apply(row couchRow) error {
	switch {
	case row.Error != "":
		return fmt.Errorf("the feed failed: %s", row.Error)
	case row.LastSeq != "":
		c.since = row.LastSeq
	case row.Deleted:
		delete(c.documents, row.ID)
	default:
		c.documents[row.ID] = fmt.Sprint(row.Doc)
	}
	return nil
}

func (c *couchCopy) target(feed string) string {
	return "/db/_changes?include_docs=true&" + feed + "&since=" + url.QueryEscape(c.since)
}

func (c *couchCopy) check(t *tree.Tree) error {
	want := map[string]string{}
	db, _ := t.Get(database)
	for id, item := range db.Children() {
		// An ID is a dotted path, so it cannot name a key that has a dot.
		if _, isDocument := item.Child("v"); isDocument && id != "" && !strings.Contains(id, ".") {
			var r record
			if err := item.Value().Decode(&r); err != nil {
				return err
			}
			want[id] = fmt.Sprint(r)
		}
	}
	return equalMaps(c.documents, want)
}

// couchFeeds maintains a copy of the database from a continuous feed, and another from a request for each verification.
func (s site) couchFeeds() {
	handler := couch.Handler(s.node, couch.Config{Authorize: policy.Everyone, Root: database[:1]})
	streamed, polled := &couchCopy{documents: map[string]string{}, since: "0"}, &couchCopy{documents: map[string]string{}, since: "0"}

	o := s.add("continuous CouchDB feed")
	o.check, o.maxLag = s.whileWorking(streamed.check), 10*time.Second // a deletion appears once its tombstone is written
	s.workers.Go(func() {
		for line := range lines(s.working, handler, streamed.target("feed=continuous&heartbeat=true")) {
			if len(line) > 0 {
				var row couchRow
				o.update(func() error { return cmp.Or(json.Unmarshal(line, &row), streamed.apply(row)) })
			}
		}
		o.fail(s.working, errors.New("the feed ended"))
	})

	poll := s.add("normal CouchDB feed")
	poll.maxLag = o.maxLag
	var last tree.Item
	poll.check = s.whileWorking(func(t *tree.Tree) error {
		// As with CouchDB, a client must start over after its database was removed, because no tombstone is left.
		db, _ := t.Get(database)
		if db.Kind() != tree.Object || last.Kind() != tree.Object || db.Created() != last.Created() {
			polled = &couchCopy{documents: map[string]string{}, since: "0"}
		}
		last = db
		var body bytes.Buffer
		for line := range lines(s.working, handler, polled.target("feed=normal")) {
			body.Write(line)
		}
		var response struct {
			couchRow
			Results []couchRow `json:"results"`
		}
		err := json.Unmarshal(body.Bytes(), &response)
		for _, row := range append(response.Results, response.couchRow) {
			err = cmp.Or(err, polled.apply(row))
		}
		return cmp.Or(err, polled.check(t))
	})
}
