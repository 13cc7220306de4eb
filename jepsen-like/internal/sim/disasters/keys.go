package disasters

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The guarantees of keyed writes and of revisions.
const (
	appliedOnce   = "a repeated write gets the first response or outcome_unknown"
	revisionsRise = "revisions never go back"
)

// ledgerPath is an array with the number of each increment, in the order of their application.
var ledgerPath = tree.Path{"ledger"}

// response is an HTTP response. It has the fields of all bodies that the workload reads.
type response struct {
	// status is 0 if no response arrived.
	status int

	Code     api.Code
	Detail   string
	Path     string
	Revision uint64
	Results  []json.RawMessage
	Value    json.RawMessage
	Modified uint64
	Changes  []json.RawMessage
	Omitted  int
	Entry    string
	Token    uint64
}

func (r response) ok() bool { return r.status == http.StatusOK }

// open reports whether the response leaves open what a repetition would get.
func (r response) open() bool {
	return r.status == 0 || slices.Contains([]api.Code{
		api.CodeOutcomeUnknown, api.CodeNoLeader, api.CodeNotReady, api.CodeTimeout, api.CodeBusy, api.CodeClosed,
	}, r.Code)
}

func (r response) String() string {
	if r.ok() {
		return fmt.Sprintf("200 with revision %d and the results %s", r.Revision, r.Results)
	}
	return fmt.Sprintf("%d %s (%s)", r.status, r.Code, r.Detail)
}

// message returns a request whose parameters are pairs of a name and a value.
func message(method, path, body string, parameters ...string) client.Message {
	m := client.Message{Method: method, Path: path, Query: url.Values{}, Header: http.Header{}, Body: []byte(body)}
	for pair := range slices.Chunk(parameters, 2) {
		m.Query.Set(pair[0], pair[1])
	}
	return m
}

// calmTimeout is the timeout of requests after the faults.
const calmTimeout = 10 * time.Second

// send sends a request to a node. During the faults, either the client or the node gives up after a random time.
func (d *disasters) send(c *world.Client, id string, m client.Message) response {
	limit := calmTimeout
	if !c.Recovered {
		limit = time.Millisecond + c.UpTo([]time.Duration{20 * time.Millisecond, 300 * time.Millisecond, time.Second, time.Second}[c.Random.IntN(4)])
	}
	if c.Random.IntN(2) == 0 {
		m.Query = maps.Clone(m.Query)
		m.Query.Set("timeout", limit.String())
		limit += time.Second
	}
	return d.sendWithin(c, id, m, limit)
}

// sendWithin sends a request to a node, and disconnects after limit.
func (d *disasters) sendWithin(c *world.Client, id string, m client.Message, limit time.Duration) (r response) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	status, body, err := d.http.Send(ctx, id, m)
	if err != nil {
		return response{Detail: err.Error()}
	}
	d.record("client %d: %s %s %s%s?%s %s: %d %.300s", c.Process, m.Header.Get(api.KeyHeader), m.Method, id, m.Path, m.Query.Encode(), m.Body, status, body)
	if err := json.Unmarshal(body, &r); err != nil || r.Code == api.CodeInternal {
		c.Violate("every response follows the HTTP API", "%s %s on %s returned %d %s", m.Method, m.Path, id, status, body)
	}
	r.status = status
	d.update(func() { d.mu.newest = max(d.mu.newest, r.Revision, r.Token) })
	return r
}

// revisions returns the highest revision in any response so far, and the highest before the last loss of a cluster.
func (d *disasters) revisions() (newest, floor uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.newest, d.mu.floor
}

// keyedWrite is a write with an idempotency key, which any client may repeat at any time.
type keyedWrite struct {
	number int
	client.Message
	// since is a revision from before the first attempt.
	since uint64
	// increments is set if the write appends its number to the ledger. revert is set for a revert.
	increments bool
	revert     *revertRequest
	// first is the first response that is stored under the key. disasters.mu guards it.
	first *response
}

func (w *keyedWrite) String() string {
	return fmt.Sprintf("write %d (%s %s?%s)", w.number, w.Method, w.Path, w.Query.Encode())
}

// withKey gives a new key to the request that build returns for a unique number.
func (d *disasters) withKey(build func(number int) client.Message) *keyedWrite {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.keys++
	w := &keyedWrite{number: d.mu.keys, Message: build(d.mu.keys), since: d.mu.newest}
	w.Header.Set(api.KeyHeader, fmt.Sprint("key-", w.number))
	return w
}

// repetition returns the request with which a client repeats the write.
func (w *keyedWrite) repetition() client.Message {
	m := w.Message
	m.Query = maps.Clone(m.Query)
	m.Query.Set(api.RetryParameter, fmt.Sprint(w.since))
	return m
}

// begin makes the first attempt of a write, and lets the clients repeat it from then on.
func (d *disasters) begin(c *world.Client, id string, w *keyedWrite) response {
	r := d.send(c, id, w.Message)
	if r.ok() && r.Revision < w.since {
		c.Violate(revisionsRise, "%v on %s returned revision %d; want at least %d, which an earlier response had", w, id, r.Revision, w.since)
	}
	d.compare(c, id, w, nil, r)
	d.update(func() { d.mu.requests = append(d.mu.requests, w) })
	return r
}

func (d *disasters) increment(c *world.Client, id string) {
	w := d.withKey(func(number int) client.Message {
		return message(http.MethodPost, "/v1/transaction", fmt.Sprintf(`{"then":[{"add":"counter","value":1},{"append":"ledger","value":%d}]}`, number))
	})
	w.increments = true
	d.begin(c, id, w)
}

// repeat repeats a recent write, or less often any write, whether or not it got a response.
func (d *disasters) repeat(c *world.Client, id string) {
	var w *keyedWrite
	var first *response
	d.update(func() {
		if n := len(d.mu.requests); n > 0 {
			w = d.mu.requests[n-1-c.Random.IntN(min(n, []int{5, 40, n}[c.Random.IntN(3)]))]
			first = w.first
		}
	})
	if w != nil {
		d.compare(c, id, w, first, d.send(c, id, w.repetition()))
	}
}

// compare checks the response to one attempt. known is w.first from before the attempt was sent.
func (d *disasters) compare(c *world.Client, id string, w *keyedWrite, known *response, r response) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// A revert can be rejected while it is planned, which does not use up its key.
	stored := r.ok() || w.revert == nil && (r.Code == api.CodeConflict || r.Code == api.CodeExists || r.Code == api.CodeNotFound)
	switch {
	case r.open():
		if c.Recovered && (r.Code != api.CodeOutcomeUnknown || known != nil && known.ok() && known.Revision > d.mu.floor) {
			c.Violate(appliedOnce, "%v on %s returned %v without faults; want its response", w, id, r)
		}
	case !stored && w.revert == nil:
		c.Find("%v on %s failed unexpectedly: %v", w, id, r)
	case !stored && known == nil:
	case w.first == nil:
		w.first = &r
	case r.Code != w.first.Code || r.ok() && r.String() != w.first.String():
		c.Violate(appliedOnce, "a repetition of %v on %s returned %v; want %v", w, id, r, w.first)
	}
}

// readCounter checks the revision of a read. Even a local one must not precede the loss of a cluster.
func (d *disasters) readCounter(c *world.Client, id string) {
	newest, least := d.revisions()
	level := "local"
	if c.Random.IntN(2) == 0 {
		level, least = "linearizable", newest
	}
	r := d.send(c, id, message(http.MethodGet, "/v1/state/counter", "", "read", level))
	if !r.open() && r.Revision < least {
		c.Violate(revisionsRise, "a %s read on %s of %s returned %v at revision %d; want at least revision %d", level, id, d.era().origin, r.status, r.Revision, least)
	}
}

// checkIncrements requires that all clusters together applied each increment at most once, and each
// acknowledged one at the revision of its response.
func (d *disasters) checkIncrements() (findings []string) {
	appliedAt := map[int][]uint64{}
	for _, e := range d.mu.eras {
		for i := 1; i < len(e.past); i++ {
			before, _ := e.past[i-1].Get(ledgerPath)
			after, _ := e.past[i].Get(ledgerPath)
			if e.past[i].Revision() != e.past[i-1].Revision()+1 || after.Len() != before.Len()+1 {
				continue
			}
			last, _ := after.Child(fmt.Sprint(before.Len()))
			number := int(last.Value().Int())
			// A recovery keeps an increment that the cluster before it had not committed.
			if len(appliedAt[number]) == 0 && slices.Contains(world.Elements(before.Value()), number) {
				appliedAt[number] = []uint64{e.past[1].Revision()}
			}
			appliedAt[number] = append(appliedAt[number], e.past[i].Revision())
		}
	}
	for _, w := range d.mu.requests {
		switch at := appliedAt[w.number]; {
		case len(at) > 1:
			findings = append(findings, world.Violation(appliedOnce, "%v was applied at the revisions %v; want at most one", w, at))
		case w.increments && w.first != nil && w.first.ok() && !slices.Contains(at, w.first.Revision) && !d.onlyRecovered(w):
			findings = append(findings, world.Violation(appliedOnce, "%v returned %v, but was applied at the revisions %v", w, w.first, at))
		}
	}
	return findings
}

// onlyRecovered reports whether an increment's response is from the uncommitted end of a log that a recovery kept.
func (d *disasters) onlyRecovered(w *keyedWrite) bool {
	return slices.ContainsFunc(d.mu.eras, func(e *era) bool {
		if e.survivor == "" || len(e.past) < 2 {
			return false
		}
		ledger, _ := e.past[1].Get(ledgerPath)
		return d.treeAt(w.first.Revision) == nil && slices.Contains(world.Elements(ledger.Value()), w.number)
	})
}
