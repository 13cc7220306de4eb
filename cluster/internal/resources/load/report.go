package load

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/tree"
)

const (
	// maxKeys and maxNameBytes limit a recorded path. A longer path counts for an ancestor.
	maxKeys, maxNameBytes = 6, 128
	// minShare is the share of one kind of load from which a nested path has a row of its own.
	minShare = 0.05
	// minTotal is the least total by which rows are ranked, so that the only watch does not outrank a busy writer.
	minTotal = 100
	// maxRows limits each list of a report.
	maxRows = 50
	// maxCount bounds a decoded count, so that sums stay finite.
	maxCount = 1e18
	// MaxReportBytes bounds an encoded report. JSON takes up to 6 bytes for a byte of a name.
	MaxReportBytes = 2 * maxRows * (6*maxNameBytes + 256)
)

// Key identifies a row.
type Key struct {
	// Name is a dotted path or a caller.
	Name string `json:"name"`
	// Others marks the sum of the paths below Name that have no row, or that of the callers without a row.
	Others bool `json:"others,omitempty"`
}

// keyOf returns the key of a path. It shares no memory with the path, whose keys may be part of a request's body.
func keyOf(path tree.Path) Key {
	keys := 0
	for bytes := 0; keys < min(len(path), maxKeys) && bytes+len(path[keys]) <= maxNameBytes; keys++ {
		bytes += len(path[keys])
	}
	for ; ; keys-- {
		if name := strings.ToValidUTF8(path[:keys].String(), "?"); len(name) <= maxNameBytes {
			return Key{strings.Clone(name), keys < len(path)}
		}
	}
}

// Counts has a number for each Kind.
type Counts [kinds]float64

func (c Counts) plus(other Counts) Counts {
	for kind := range c {
		c[kind] += other[kind]
	}
	return c
}

// share returns the largest fraction that c has of any kind in total. Ranking by it keeps millions of cheap
// reads from hiding the source of the writes.
func (c Counts) share(total Counts) (share float64) {
	for kind := range c {
		if c[kind] > 0 {
			share = max(share, c[kind]/total[kind])
		}
	}
	return share
}

// Row is the load of one path or caller.
type Row struct {
	Key
	Counts Counts `json:"counts"`
}

// Report is the load of some nodes. Each list counts an operation once, and has the busiest row first.
type Report struct {
	// Nodes is the number of nodes included, and MissingMirrors that of the mirrors that did not report.
	Nodes          int   `json:"nodes"`
	MissingMirrors int   `json:"missing_mirrors,omitempty"`
	Paths          []Row `json:"paths"`
	Callers        []Row `json:"callers"`
}

// Merge returns the sum of reports, which has no more rows than one report may.
func Merge(reports ...Report) (sum Report) {
	paths, callers := table{}, table{}
	for _, r := range reports {
		sum.Nodes += r.Nodes
		sum.MissingMirrors += r.MissingMirrors
		for _, row := range r.Paths {
			paths.add(row.Key, row.Counts)
		}
		for _, row := range r.Callers {
			callers.add(row.Key, row.Counts)
		}
	}
	sum.Paths, sum.Callers = paths.folded().busiest(), callers.busiest()
	return sum
}

// Encode returns the report as a message to another node.
func (r Report) Encode() []byte {
	encoded, _ := json.Marshal(r) // the counts are finite
	return encoded
}

// Decode is the inverse of Report.Encode.
func Decode(encoded []byte) (r Report, err error) {
	invalid := func(row Row) bool {
		return len(row.Name) > maxNameBytes || slices.Min(row.Counts[:]) < 0 || slices.Max(row.Counts[:]) > maxCount
	}
	if len(encoded) > MaxReportBytes || json.Unmarshal(encoded, &r) != nil || slices.ContainsFunc(slices.Concat(r.Paths, r.Callers), invalid) {
		return Report{}, fmt.Errorf("%w: malformed load report", tree.ErrCorrupt)
	}
	return r, nil
}

// table is a list of a report while it is built.
type table map[Key]Counts

func (t table) add(key Key, counts Counts) { t[key] = t[key].plus(counts) }

func (t table) total() (total Counts) {
	for _, counts := range t {
		total = total.plus(counts)
	}
	return total
}

// folded moves each nested path below minShare into the row for the others of its parent, deepest first, and
// returns t. A million records that are each written once thus appear as one busy collection.
func (t table) folded() table {
	type nested struct {
		key  Key
		path tree.Path
	}
	var byDepth [maxKeys + 1][]nested
	for key := range t {
		path, _ := tree.ParsePath(key.Name) // an invalid path is not folded
		depth := min(len(path), maxKeys)
		byDepth[depth] = append(byDepth[depth], nested{key, path})
	}
	for depth, total := maxKeys, t.total(); depth > 1; depth-- {
		for _, n := range byDepth[depth] {
			if t[n.key].share(total) >= minShare {
				continue
			}
			parent := Key{n.path[:depth-1].String(), true}
			if _, listed := t[parent]; !listed {
				byDepth[depth-1] = append(byDepth[depth-1], nested{parent, n.path})
			}
			t.add(parent, t[n.key])
			delete(t, n.key)
		}
	}
	return t
}

// busiest returns at most maxRows rows, one of which is the sum of all that do not fit.
func (t table) busiest() (rows []Row) {
	total, rest := t.total(), Row{Others: true}
	for kind := range total {
		total[kind] = max(total[kind], minTotal)
	}
	byShare := func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Counts.share(total), a.Counts.share(total)), slices.Compare(b.Counts[:], a.Counts[:]),
			cmp.Compare(a.Name, b.Name), cmp.Compare(peer.Flag(a.Others), peer.Flag(b.Others)))
	}
	for key, counts := range t {
		if key == rest.Key {
			rest.Counts = counts
		} else {
			rows = append(rows, Row{key, counts})
		}
	}
	slices.SortFunc(rows, byShare)
	kept := min(len(rows), maxRows-1)
	for _, row := range rows[kept:] {
		rest.Counts = rest.Counts.plus(row.Counts)
	}
	if rows = slices.Clone(rows[:kept]); rest.Counts != (Counts{}) {
		rows = append(rows, rest)
		slices.SortFunc(rows, byShare)
	}
	return rows
}
