package cluster

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Load describes the busiest paths and callers of a cluster; see [Node.Load].
type Load struct {
	// Window is the time over which the rates are averaged. It ended up to a second ago.
	Window time.Duration
	// Paths and Callers each divide the whole load into at most 50 rows. They are ordered by a row's
	// largest share of any one figure.
	Paths, Callers []LoadRow
	// Nodes is the number of members and mirrors that are included.
	Nodes int
	// Missing has the reason for each member, by ID, that is not included. Nor are its mirrors.
	Missing map[string]error
	// MissingMirrors is the number of mirrors of the other members that did not report.
	MissingMirrors int
}

// LoadRow is the load of one path or caller.
type LoadRow struct {
	// Name is a dotted path, or a caller. The caller is the author (see [WithAuthor]), or else the node's ID.
	Name string
	// Others reports that the row is the sum of the paths below Name that have no row of their own.
	// Among callers, it marks the sum of those without a row, and Name is empty.
	Others bool
	// Writes, Reads and Events are per second. Events are those that watches delivered.
	Writes, Reads, Events float64
	// Limited is the number of requests per second that exceeded a caller's rate limit.
	Limited float64
	// Watches is the number of open watches and views.
	Watches int
}

// Load polls all members and their mirrors for their recent writes, reads and watches. It needs no quorum, and
// blocks until all members have responded, ctx is done or the election timeout passes. That timeout grows
// while the process is overloaded. Load fails only with the cause of ctx or [ErrClosed].
//
// The figures are estimates from a random sample once a node has more than 128 operations of one kind in
// a second, or 1,024 watches. Rejected writes count too. [Node.RecordRead] says which reads count.
//
// Writes and transactions count whether they come over HTTP or from Go, including those of recipes. A transaction
// counts once, divided among its paths. Expiries, reverts and restores do not count. The caller of an HTTP request
// is its name in the policy or the client certificate.
func (n *Node) Load(ctx context.Context) (Load, error) {
	type reply struct {
		report load.Report
		err    error
	}
	members := n.Members()
	replies, err := peer.All(ctx, n.peers, members, func(ctx context.Context, member Member) (r reply) {
		r.report, r.err = n.loadOf(ctx, member.ID)
		return r
	})
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return Load{}, &Error{Operation: "poll load", Err: err}
	}
	reports, missing := make([]load.Report, len(replies)), make(map[string]error)
	for i, r := range replies {
		if reports[i] = r.report; r.err != nil {
			missing[members[i].ID] = r.err
		}
	}
	sum := load.Merge(reports...)
	if sum.Nodes == 0 { // a mirror that is cut off still knows its own load
		sum = n.load.Report()
	}
	return Load{load.Window, loadRows(sum.Paths), loadRows(sum.Callers), sum.Nodes, missing, sum.MissingMirrors}, nil
}

func (n *Node) loadOf(ctx context.Context, id string) (load.Report, error) {
	response, err := n.peers.Call(ctx, id, peer.KindLoad, nil)
	if err != nil {
		return load.Report{}, err
	}
	return load.Decode(response)
}

func loadRows(counted []load.Row) []LoadRow {
	rows := make([]LoadRow, len(counted))
	for i, row := range counted {
		rate := func(kind load.Kind) float64 { return row.Counts[kind] / load.Window.Seconds() }
		rows[i] = LoadRow{
			Name: row.Name, Others: row.Others, Writes: rate(load.Writes), Reads: rate(load.Reads), Events: rate(load.Events),
			Limited: rate(load.Limited), Watches: int(math.Round(row.Counts[load.Watches])),
		}
	}
	return rows
}

// serveLoad responds to peer.KindLoad.
func (n *memberPart) serveLoad(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	return load.Merge(n.load.Report(), n.mirrors.Load(ctx)).Encode(), nil
}

// RecordRead counts a read of path by the author of ctx for [Node.Load]. It does not block.
//
// The node itself counts HTTP requests, [Node.Eval], and reads through a [Ref], [Map] or [Group]. It cannot see what
// a program reads from a tree, such as that of [Node.Tree] or [Node.Read]: call RecordRead to include that.
func (n *Node) RecordRead(ctx context.Context, path tree.Path) { n.load.Record(ctx, load.Reads, path) }

// recordWrite counts a command once. Choosing one of its operations at random divides it among their paths.
func (n *Node) recordWrite(ctx context.Context, command *protocol.Transaction) {
	var path tree.Path
	if all := command.Operations; len(all) > 0 {
		path = all[0].Path
		if len(all) > 1 {
			if o := &all[rand.IntN(len(all))]; o.Kind != protocol.OpDeclare && !o.OfWritten() {
				path = o.Path
			}
		}
	} else if len(command.Conditions) > 0 {
		path = readBy(command.Conditions[0])
	}
	n.load.Record(ctx, load.Writes, path)
}
