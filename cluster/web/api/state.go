package api

import (
	"encoding/json"

	"example.com/gstate/tree"
)

// Item is the response to GET /v1/state/PATH.
type Item struct {
	// Revision is the revision of the tree that was read.
	Revision uint64          `json:"revision"`
	Value    json.RawMessage `json:"value"`
	// Modified is the revision of the last change to the item or its descendants,
	// as a conditional write expects it.
	Modified uint64 `json:"modified"`
	// Version counts the changes to the item itself.
	Version uint64 `json:"version"`
	// TTL is the remaining time of the item's lease, in seconds, or 0 if it has none. It
	// is read from the node's latest state, which may be newer than Revision. A read
	// of an exact revision has no TTL.
	TTL float64 `json:"ttl,omitempty"`
	// Children is set only on request. Its entries have only "key", "created", "modified"
	// and "version".
	Children []Entry `json:"children,omitempty"`
}

// Decode unmarshals the item's value into v, as [json.Unmarshal] does. It also reads the forms in which
// [tree.ValueOf] stores an unsigned integer above the int64 range, a []byte and a [tree.Path],
// and it reads links into a [tree.Value].
func (i Item) Decode(v any) error { return unmarshalStored(i.Value, v) }

// QueryRequest is the body of POST /v1/query.
type QueryRequest struct {
	Query tree.Query `json:"query"`
	// Path, if not empty, is where to evaluate a query that has no path of its own.
	Path string `json:"path,omitempty"`
}

// QueryResult is the response to POST /v1/query.
type QueryResult struct {
	// Revision is the revision of the tree that was read.
	Revision uint64 `json:"revision"`
	// Exists is false if the query's path does not exist. Result is then null.
	Exists bool            `json:"exists"`
	Result json.RawMessage `json:"result"`
}

// Decode unmarshals the result into v, as [Item.Decode] does. It leaves v
// unchanged if there is no result.
func (r QueryResult) Decode(v any) error {
	if !r.Exists {
		return nil
	}
	return unmarshalStored(r.Result, v)
}

// WriteResult is the response to a write.
type WriteResult struct {
	// Revision is the revision after the write.
	Revision uint64 `json:"revision"`
}

// TransactionResult is the response to POST /v1/transaction and POST /v1/outcome.
type TransactionResult struct {
	// Revision is the revision after the transaction.
	Revision uint64 `json:"revision"`
	// Else reports that a condition failed and the else branch was applied.
	Else bool `json:"else"`
	// Results has one value for each operation of the applied branch: a sum, an
	// index, a new key, or null for an operation without a result.
	Results []json.RawMessage `json:"results"`
}

// Lock is the queue entry that holds a lock: the response to GET /v1/lock and POST /v1/lock/acquire.
type Lock struct {
	// Entry is the path of the entry, a child of the lock.
	Entry string `json:"entry"`
	// Token is the fencing token: the revision that created the entry.
	Token uint64 `json:"token"`
	// Value is the value that the holder gave its entry. Only a GET returns it.
	Value json.RawMessage `json:"value,omitempty"`
}

// Listing is the response to GET /v1/children: an item and one page of its children.
type Listing struct {
	Revision uint64 `json:"revision"`
	// Exists is false if the path does not exist. Item and Children are then empty.
	Exists bool  `json:"exists"`
	Item   Entry `json:"item"`
	// Offset is the number of children before the listed ones.
	Offset   int     `json:"offset"`
	Children []Entry `json:"children"`
}

// Entry describes one item of a listing or a search.
type Entry struct {
	// Path is set only in search results, whose items have different parents.
	Path string `json:"path,omitempty"`
	Key  string `json:"key"`
	// Kind is the item's type, such as "object" or "string"; see [tree.Kind].
	Kind string `json:"kind"`
	// Length is the number of children, or the length in bytes of a string or bytes value.
	Length int `json:"length"`
	// Items is the number of descendants.
	Items int `json:"items"`
	// Memory is the estimated memory of the item and its descendants, in bytes.
	// In [Listing.Item], the item counts as if it were stored alone, which is 180 bytes more than it takes while
	// it is packed with its siblings.
	Memory int64 `json:"memory,omitempty"`
	// Value is set for leaves of at most 256 bytes.
	Value json.RawMessage `json:"value,omitempty"`
	// Created is the revision that created the item. Modified and Version are as in [Item].
	Created  uint64 `json:"created"`
	Modified uint64 `json:"modified"`
	Version  uint64 `json:"version"`
	// TTL is as in [Item].
	TTL float64 `json:"ttl,omitempty"`
	// Ephemeral and Dependent report that the item is deleted with a node's session, or with
	// another item (keep-while). Like TTL, they are absent when an exact revision is read.
	Ephemeral bool `json:"ephemeral,omitempty"`
	Dependent bool `json:"dependent,omitempty"`
	// Children holds the first children if the requested depth includes them.
	Children []Entry `json:"children,omitempty"`
}
