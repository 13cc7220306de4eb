package general

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// Key is the key at the root below which the workload writes. It is also the
// name of the checker's rule.
const Key = "general"

// Step is one entry of an episode in the history. One field beside Episode is set.
type Step struct {
	Episode string `json:"episode"`
	// Writes were sent concurrently. If there are several, each one that succeeds
	// changes the tree.
	Writes []Write `json:"writes,omitempty"`
	Read   *Read   `json:"read,omitempty"`
	Probe  *Probe  `json:"probe,omitempty"`
	Watch  *Watch  `json:"watch,omitempty"`
	// Mismatch is a difference that an Inspector found.
	Mismatch string `json:"mismatch,omitempty"`
	// Discard is an unchecked attempt to delete the subtree of an abandoned episode.
	Discard bool `json:"discard,omitempty"`
}

// rootOf returns the path of an episode's subtree.
func rootOf(episode string) oracle.Path { return oracle.Path{Key, episode} }

// Reply is an HTTP response. Status 0 means that there was none.
type Reply struct {
	Status int          `json:"status,omitempty"`
	Body   oracle.Value `json:"body,omitzero"`
	// Unsent says that no connection could be opened.
	Unsent bool `json:"unsent,omitempty"`
	// Resolved says that the response is that of /v1/outcome.
	Resolved bool `json:"resolved,omitempty"`
}

func (r Reply) field(name string) any {
	body, _ := r.Body.V.(map[string]any)
	return body[name]
}

func (r Reply) code() string {
	code, _ := r.field("code").(string)
	return code
}

func (r Reply) revision() uint64 {
	revision, _ := r.field("revision").(int64)
	return uint64(revision)
}

func (r Reply) succeeded() bool { return r.Status == http.StatusOK || r.Status == http.StatusCreated }

// unknown reports whether a write with this reply may or may not be applied.
func (r Reply) unknown() bool { return r.Status == 0 && !r.Unsent || r.code() == "outcome_unknown" }

// unserved reports whether a fault kept the request from having any effect.
func (r Reply) unserved() bool {
	// A write that full disks reject gets "busy", but /v1/outcome reports it as "quota".
	if detail, _ := r.field("detail").(string); r.Resolved && r.code() == oracle.OverQuota && strings.Contains(detail, "the disk is full") {
		return true
	}
	return r.Unsent || slices.Contains([]string{"no_leader", "not_ready", "busy", "closed", "timeout", "level", "given_up"}, r.code())
}

// Route is the part of the API through which a write is sent.
type Route string

// The routes.
const (
	ViaTransaction Route = ""
	// ViaItem sends one operation to /v1/state/PATH.
	ViaItem Route = "item"
	// ViaRoot sends one set as a nested value to /v1/state/.
	ViaRoot  Route = "root"
	ViaQuota Route = "quota"
)

// Write is a transaction and its response.
type Write struct {
	oracle.Transaction
	Route Route `json:"route,omitempty"`
	// Level is a feature level that the cluster had reached before the write was sent.
	Level uint64 `json:"level,omitempty"`
	Reply Reply  `json:"reply"`
}

// protectionFrom is the feature level that oracle.Transaction.BelowLevel9 refers to.
const protectionFrom = 9

// outcomes returns what the write may do to a state: the outcome by the newest rules
// and, unless the cluster is known to have them, that by the earlier rules.
func (w Write) outcomes(s oracle.State, revision uint64) []oracle.Outcome {
	outcomes := []oracle.Outcome{s.Apply(w.Transaction, revision)}
	if w.Level < protectionFrom {
		w.BelowLevel9 = true
		earlier := s.Apply(w.Transaction, revision)
		if !reflect.DeepEqual(outcomes[0], earlier) {
			outcomes = append(outcomes, earlier)
		}
	}
	return outcomes
}

// Read is a read and its response. Without Query, Page and Search it is a get.
type Read struct {
	Path     oracle.Path   `json:"path"`
	Children bool          `json:"children,omitempty"`
	Query    bool          `json:"query,omitempty"`
	Shape    *oracle.Shape `json:"shape,omitempty"`
	Page     *oracle.Page  `json:"page,omitempty"`
	// Search is the text to find, with the limit of Page.
	Search       string `json:"search,omitempty"`
	Linearizable bool   `json:"linearizable,omitempty"`
	AtLeast      uint64 `json:"at_least,omitempty"`
	// Exactly is the earlier revision to read, or 0.
	Exactly uint64 `json:"exactly,omitempty"`
	Reply   Reply  `json:"reply"`
}

// Probe is a request that must fail with a given code, whatever the state is.
type Probe struct {
	Name  string `json:"name"`
	Want  string `json:"want"`
	Reply Reply  `json:"reply"`
}

// Watch is one entry of a watcher: it connects, receives an event, or gives up.
type Watch struct {
	Watcher int      `json:"watcher"`
	Open    *Options `json:"open,omitempty"`
	// Name is that of the server-sent event, and Data is its content.
	Name string          `json:"name,omitempty"`
	Data json.RawMessage `json:"data,omitempty"`
	// Retained says that no fault can explain a gap in the history at this event.
	Retained bool `json:"retained,omitempty"`
	// Stalled says that the connection stayed open but silent for stallTimeout after
	// the last write of the episode.
	Stalled bool `json:"stalled,omitempty"`
}

// Options are those of one connection of a watcher.
type Options struct {
	Query oracle.Query `json:"query"`
	// Since is the revision to resume from, or 0.
	Since uint64 `json:"since,omitempty"`
	// Delivery is "", "every" or "end-when-slow".
	Delivery string `json:"delivery,omitempty"`
	// Content is "", "changes", "only-changes", "delta" or "only-revisions".
	Content string `json:"content,omitempty"`
}

// event is the data of a watch event.
type event struct {
	client.Event
	Patch []patchStep `json:"patch"`
}
