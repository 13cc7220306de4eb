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

// listing is a node's response that describes an item and one page of its children.
type listing struct {
	Revision uint64 `json:"revision"`
	// Exists is false if the path does not exist. The fields below are then zero.
	Exists bool       `json:"exists"`
	Item   listedItem `json:"item"`
	// Offset is the number of children before the listed ones. Children equals Item.Children.
	Offset   int          `json:"offset"`
	Children []listedItem `json:"children"`
}

// listedItem describes one item of a listing.
type listedItem struct {
	Key  string `json:"key"`
	Kind string `json:"kind"`
	// Length is the number of children, or the byte length of a string or byte string.
	Length int `json:"length"`
	// Items is the number of descendants.
	Items int `json:"items"`
	// Value is omitted for long values, objects and arrays.
	Value json.RawMessage `json:"value"`
	// Children holds the first children, as many as fit in the response.
	Children []listedItem `json:"children"`
}

// children lists an item and the children that parameters select. The cost to the node depends on
// the size of the response, not of the item.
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

// upTo returns the parameters that request at most limit children.
func upTo(limit int) url.Values {
	return url.Values{"limit": {strconv.Itoa(min(limit, web.MaxListed))}}
}

// branch reports whether the item is an object or an array.
func (l listedItem) branch() bool {
	return l.Kind == tree.Object.String() || l.Kind == tree.Array.String()
}

// maxSummary is the maximum length of a value in a summary, in characters.
const maxSummary = 60

// summary returns the item's abbreviated value, or its number of descendants.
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
		return "-> " + fitToWidth(link.Path, maxSummary)
	case l.Kind == tree.Bytes.String():
		return "(" + byteSize(int64(l.Length)) + ")"
	case l.Value == nil:
		return "(" + byteSize(int64(l.Length)) + " of text)"
	}
	return fitToWidth(string(l.Value), maxSummary)
}
