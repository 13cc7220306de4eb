package history

import "encoding/json"

// Dump is one node's tree at the end of a run.
type Dump struct {
	Node string `json:"node"`
	// Revision and Digest are those of the node's tree.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Items maps each item that holds a write's number to that number. Keys are paths as in
	// Request.Item.
	Items map[string]int64 `json:"items"`
	// Root is the JSON of the whole tree.
	Root json.RawMessage `json:"root,omitempty"`
}
