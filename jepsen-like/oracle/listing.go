package oracle

import "strings"

// Page is the part of an item's children that a listing asks for.
type Page struct {
	From   *string `json:"from,omitempty"`
	Offset int     `json:"offset,omitempty"`
	Limit  int     `json:"limit,omitempty"`
	Depth  int     `json:"depth,omitempty"`
}

const (
	// listedBytes is the length up to which a listing includes a value.
	listedBytes = 256
	// maxListed is the greatest number of items in a listing.
	maxListed = 1000
)

// Describe returns the response to a get of an existing item, without "revision".
func (i *Item) Describe(withChildren bool) map[string]any {
	body := map[string]any{"value": i.Value(), "modified": int64(i.Newest), "version": int64(i.Version)}
	if withChildren {
		children := []any{}
		for _, key := range i.Keys() {
			children = append(children, i.children[key].metadata(key))
		}
		body["children"] = children
	}
	return body
}

func (i *Item) metadata(key string) map[string]any {
	return map[string]any{"key": key, "created": int64(i.Created), "modified": int64(i.Newest), "version": int64(i.Version)}
}

func (i *Item) kind() string {
	switch _, isInt := i.leaf.(int64); {
	case i.IsArray():
		return "array"
	case !i.IsLeaf():
		return "object"
	case isInt:
		return "int"
	}
	return [...]string{rankNull: "null", rankBool: "bool", rankNumber: "float", rankString: "string", rankBytes: "bytes", rankLink: "link"}[rank(i.leaf)]
}

func (i *Item) entry(key string) map[string]any {
	entry := i.metadata(key)
	length, _ := i.length()
	entry["kind"], entry["length"], entry["items"] = i.kind(), int64(length+len(i.children)), int64(i.Usage(key).Items)
	if i.IsLeaf() && length <= listedBytes {
		entry["value"] = i.leaf
	}
	return entry
}

// List returns the response of /v1/children, without "revision".
func (s State) List(path Path, page Page) map[string]any {
	item := s.Get(path)
	if item == nil {
		return map[string]any{"exists": false, "offset": int64(0), "children": []any{}}
	}
	keys, offset := item.Keys(), page.Offset
	for _, key := range keys {
		if page.From != nil && compareKeys(key, *page.From) < 0 {
			offset++
		}
	}
	offset = min(offset, len(keys))
	body := map[string]any{"exists": true, "item": item.entry(path[len(path)-1]), "offset": int64(offset), "children": []any{}}
	type pending struct {
		into  map[string]any
		item  *Item
		keys  []string
		depth int
	}
	space := maxListed
	for queue := []pending{{body, item, keys[offset:], 1}}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		next.keys = next.keys[:min(page.Limit, len(next.keys))]
		if space -= len(next.keys); space < 0 {
			break
		}
		var entries []any
		for _, key := range next.keys {
			child := next.item.children[key]
			entry := child.entry(key)
			entries = append(entries, entry)
			next.into["children"] = entries
			if next.depth < page.Depth {
				queue = append(queue, pending{entry, child, child.Keys(), next.depth + 1})
			}
		}
	}
	return body
}

// Search returns the response of /v1/search, without "revision".
func (s State) Search(path Path, text string, limit int) map[string]any {
	found, text := []any{}, strings.ToLower(text)
	walk(s.Get(path), path, func(at Path, item *Item) {
		if item == nil {
			return
		}
		content, isString := item.leaf.(string)
		if !isString && item.IsLeaf() && rank(item.leaf) != rankBytes {
			content = Text(item.leaf)
		}
		if key := at[len(at)-1]; strings.Contains(strings.ToLower(key), text) || strings.Contains(strings.ToLower(content), text) {
			entry := item.entry(key)
			entry["path"] = at.String()
			found = append(found, entry)
		}
	})
	return map[string]any{"found": found[:min(limit, len(found))], "complete": len(found) <= limit}
}
