package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// listing is what a node says of an item and the first of its children.
type listing struct {
	Revision uint64 `json:"revision"`
	// Exists is false when nothing stands at the path; the rest is zero then.
	Exists bool       `json:"exists"`
	Item   listedItem `json:"item"`
	// Offset is how many children come before those listed, which stand here and in
	// Item.
	Offset   int          `json:"offset"`
	Children []listedItem `json:"children"`
}

// listedItem is an item of a list.
type listedItem struct {
	Key  string `json:"key"`
	Kind string `json:"kind"`
	// Length is the number of children, and of a string or bytes that of bytes.
	Length int `json:"length"`
	// Items is the number of items beneath, at all levels.
	Items int `json:"items"`
	// Value is missing where it is long, and where there may be children.
	Value json.RawMessage `json:"value"`
	// Children are the first ones, as far as the list has room for them.
	Children []listedItem `json:"children"`
}

// children lists an item and some of its children, as the parameters of the contract
// say. It costs the node what it lists, however large the item is.
func (c *client) children(ctx context.Context, path tree.Path, parameters url.Values) (listing, error) {
	r := request{method: http.MethodGet, path: "/v1/children", query: withParameter(parameters, "path", path.String())}
	body, err := c.call(ctx, r)
	if err != nil {
		return listing{}, err
	}
	var found listing
	if err := json.Unmarshal(body, &found); err != nil {
		return listing{}, fmt.Errorf("cannot decode the list of children: %w", err)
	}
	found.Item.Children = found.Children
	return found, nil
}

// upTo is the parameter for a list of so many children.
func upTo(limit int) url.Values {
	return url.Values{"limit": {strconv.Itoa(min(limit, web.MaxListed))}}
}

// branch says whether other items can stand beneath this one.
func (l listedItem) branch() bool {
	return l.Kind == tree.Object.String() || l.Kind == tree.Array.String()
}

// maxSummary is how much of a value a summary shows, in characters.
const maxSummary = 60

// summary is the item on a short line: its value, or how much is beneath it.
func (l listedItem) summary() string {
	var link struct{ Path string }
	switch {
	case l.Items > 0:
		return fmt.Sprintf("(%d)", l.Items)
	case l.Kind == tree.Object.String():
		return "{}"
	case l.Kind == tree.Array.String():
		return "[]"
	case l.Kind == tree.Link.String() && json.Unmarshal(l.Value, &link) == nil:
		return "-> " + fitted(link.Path, maxSummary)
	case l.Kind == tree.Bytes.String():
		return "(" + byteSize(int64(l.Length)) + ")"
	case l.Value == nil:
		return "(" + byteSize(int64(l.Length)) + " of text)"
	}
	return fitted(string(l.Value), maxSummary)
}
