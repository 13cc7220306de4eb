package history

// The functions of the events that watchers record.
const (
	// Opened marks a new connection of a watch. AtLeast is the revision that it resumes from, or 0
	// for a fresh start.
	Opened Function = "open"
	// Told marks an event that the node sent.
	Told Function = "tell"
	// Asked marks the result of the watch's query, read after the last change.
	Asked Function = "ask"
)

// Telling is a watch event as a watcher received it.
type Telling struct {
	// Stream names the watcher. It is empty in other events.
	Stream string `json:"stream,omitempty"`
	// Result is the JSON of the result, or empty for a progress event. Nothing is set if the query
	// matches nothing.
	Result  string `json:"result,omitempty"`
	Nothing bool   `json:"nothing,omitempty"`
	// Synced and Reset are as in the HTTP API.
	Synced bool `json:"synced,omitempty"`
	Reset  bool `json:"reset,omitempty"`
}
