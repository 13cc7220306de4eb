package importer

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// readEtcd reads the output of 'etcdctl get -w json', in which keys and values are base64
// and empty fields are omitted.
func readEtcd(text []byte, temporary api.TemporaryChoice) (pairs []pair, notes []string, err error) {
	var response struct {
		Header json.RawMessage
		KVs    []struct {
			Key, Value []byte
			Lease      json.Number
		}
		More  bool
		Count json.Number
	}
	if err := json.Unmarshal(text, &response); err != nil {
		return nil, nil, err
	}
	count, _ := response.Count.Int64() // zero if omitted
	switch {
	case response.Header == nil && response.KVs == nil:
		return nil, nil, errors.New(`no "header" or "kvs": want the output of 'etcdctl get --prefix -w json'`)
	case response.More || count > 0 && len(response.KVs) == 0:
		return nil, nil, fmt.Errorf("it has only %d of %d keys: export again without --limit or --count-only", len(response.KVs), count)
	case len(response.KVs) == 0:
		return nil, nil, errors.New("it has no keys: check the prefix given to etcdctl")
	}
	var leased []string
	for _, kv := range response.KVs {
		hasLease := kv.Lease != "" && kv.Lease != "0"
		if hasLease {
			leased = append(leased, string(kv.Key))
		}
		if !hasLease || temporary != api.SkipTemporary {
			pairs = append(pairs, pair{string(kv.Key), kv.Value})
		}
	}
	switch {
	case len(leased) == 0:
	case temporary == api.KeepTemporary:
		notes = note("etcd keys with a lease become permanent", leased)
	case temporary != api.SkipTemporary:
		return nil, nil, fmt.Errorf("%w: %d in all, such as %.200q", ErrLeased, len(leased), leased[0])
	case len(pairs) == 0:
		return nil, nil, errors.New("no key can be imported, because all have a lease")
	default:
		notes = note("left out etcd keys with a lease", leased)
	}
	if !slices.ContainsFunc(pairs, func(p pair) bool { return len(p.value) > 0 }) {
		notes = append(notes, "all values are empty: if etcdctl had --keys-only, export again without it")
	}
	return pairs, notes, nil
}

// readConsul reads the output of 'consul kv export', in which only values are base64.
func readConsul(text []byte) (pairs []pair, notes []string, err error) {
	var entries []struct {
		Key   string
		Flags uint64
		Value []byte
	}
	if err := json.Unmarshal(text, &entries); err != nil {
		return nil, nil, err
	}
	if len(entries) == 0 {
		return nil, nil, errors.New("it has no keys: check the prefix given to consul")
	}
	var flagged, altered []string
	for i, entry := range entries {
		if entry.Key == "" {
			return nil, nil, fmt.Errorf("entry %d of %d has no key", i+1, len(entries))
		}
		pairs = append(pairs, pair{entry.Key, entry.Value})
		if entry.Flags != 0 {
			flagged = append(flagged, entry.Key)
		}
		if strings.ContainsRune(entry.Key, utf8.RuneError) {
			altered = append(altered, entry.Key)
		}
	}
	return pairs, slices.Concat(
		note("the flags of Consul keys are not imported", flagged),
		note("keys contain U+FFFD, which Consul exports in place of bytes that are not UTF-8", altered),
	), nil
}

// note returns one note about keys, or none if there are no keys.
func note(text string, keys []string) []string {
	if len(keys) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %d in all, such as %.200q", text, len(keys), keys[0])}
}

// pair is an entry of a flat key-value store.
type pair struct {
	key   string
	value []byte
}

// node is a position in the hierarchy of slash-separated keys.
type node struct {
	// own is the entry whose key ends here, if any.
	own *pair
	// children is nil for a leaf, and empty for an empty directory.
	children map[string]*node
}

// nest splits keys at slashes and returns the resulting object. It drops a value only under
// Options.SkipInvalid, and then returns a note for each.
func nest(pairs []pair, options Options) (value tree.Value, notes []string, err error) {
	root := &node{children: map[string]*node{}}
	for i := range pairs {
		switch err := root.add(&pairs[i]); {
		case err == nil:
		case options.SkipInvalid:
			notes = append(notes, fmt.Sprintf("skipped key %.200q: %v", pairs[i].key, err))
		default:
			return value, nil, fmt.Errorf("key %.200q: %w (--skip-invalid imports the other keys)", pairs[i].key, err)
		}
	}
	if len(notes) == len(pairs) {
		return value, nil, fmt.Errorf("no key can be imported: %s", notes[0])
	}
	value, err = root.value(options.ValueKey)
	return value, notes, err
}

// add stores p below n. If it fails, n is unchanged.
func (n *node) add(p *pair) error {
	var path tree.Path
	if key := strings.TrimSuffix(strings.TrimPrefix(p.key, "/"), "/"); key != "" {
		path = strings.Split(key, "/")
	}
	if err := path.Validate(); err != nil {
		return err
	}
	if len(p.value) > tree.MaxValueBytes { // etcd allows 1.5 MiB by default
		return fmt.Errorf("its value has %d bytes, the limit is %d", len(p.value), tree.MaxValueBytes)
	}
	for _, key := range path {
		n.makeParent()
		if n.children[key] == nil {
			n.children[key] = new(node)
		}
		n = n.children[key]
	}
	switch {
	case strings.HasSuffix(p.key, "/") && len(p.value) == 0: // a directory, as Consul's UI creates it
		n.makeParent()
	case n.own != nil:
		return fmt.Errorf("it has the same path as key %.200q: rename one, or export them separately", n.own.key)
	default:
		n.own = p
	}
	return nil
}

func (n *node) makeParent() {
	if n.children == nil {
		n.children = map[string]*node{}
	}
}

func (n *node) value(valueKey string) (_ tree.Value, err error) {
	if n.children == nil {
		return leaf(n.own.value), nil
	}
	members := make(map[string]tree.Value, len(n.children))
	switch {
	case n.own == nil:
	case valueKey == "" && len(n.own.value) == 0: // marks a directory, as etcd users often do
	case valueKey == "":
		return tree.Value{}, fmt.Errorf("key %.200q has both a value and children: add --value-key NAME to store such values in a child NAME", n.own.key)
	case n.children[valueKey] != nil:
		return tree.Value{}, fmt.Errorf("key %.200q already has a child %q: choose another --value-key", n.own.key, valueKey)
	default:
		members[valueKey] = leaf(n.own.value)
	}
	for _, key := range slices.Sorted(maps.Keys(n.children)) { // sorted, so that the error is always the same
		if members[key], err = n.children[key].value(valueKey); err != nil {
			return tree.Value{}, err
		}
	}
	return tree.ObjectValue(members), nil
}

// leaf returns a string, or bytes if data is not text. Guessing numbers or JSON would
// change values such as 1.10.
func leaf(data []byte) tree.Value {
	if utf8.Valid(data) {
		return tree.StringValue(string(data))
	}
	return tree.BytesValue(data)
}
