package web

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/tree"
)

type options struct {
	// sinceIdentity is the cluster's identity in the parameter since, if that is an event's id.
	sinceIdentity string
	// timeout is how long the request may wait, never 0.
	timeout time.Duration
	// revision is the minimum revision of the tree to read, or with exact its precise revision.
	revision uint64
	exact    bool
	// at, if not nil, is the time that determines revision, and implies exact.
	at *time.Time
	// unmodified, if not nil, is the revision after which the item of a revert must not have changed.
	unmodified *uint64
	// before limits a page of history to older revisions. 0 means no limit.
	before uint64
	// linearizable requests a tree that includes every acknowledged write.
	// local is the explicit opposite.
	linearizable, local bool
	// batch is nil unless the request is a call of one.
	batch *batch
	// ttl is the TTL of the written item's lease. ephemeral ties the item to this node's session, and is
	// how long the session may go unrenewed. 0 means unset.
	ttl, ephemeral time.Duration
	// owner is the path of the written item's owner, or nil.
	owner *tree.Path
	// deleteEmptyParent marks the item's parent with cluster.DeleteWhenEmpty.
	deleteEmptyParent bool
	// replace makes a set delete the fields that the value omits.
	replace bool
	// merge says whether a set merges into the item or overwrites it. It is nil if the request does not say.
	merge *bool
	// children makes a get include the metadata of the item's children.
	children bool
	// from and offset select the first child of a listing. limit is the page size, and depth the number
	// of levels. text is the search string, or a watch's query in text form.
	from                 *string
	offset, limit, depth int
	text                 string
	// kind and after select the recipes of a listing.
	kind  string
	after cluster.Declaration
	// held is the if-held condition, or nil.
	held *cluster.Condition
	// query and path select what to watch. nil means absent, which differs from empty.
	query []byte
	path  *tree.Path
	// since is the revision that a watch resumes from, or nil.
	since *uint64
	// every requests one event per change. endWhenSlow ends the watch if a change may be missed.
	every, endWhenSlow bool
	// requireLeader ends a watch when the node has no leader.
	requireLeader bool
	// delta requests a JSON Patch between results. changes requests the changed parts of the tree, and
	// OnlyChanges requests them without the results.
	delta, changes, onlyChanges bool
	// OnlyChildren requests the changed children of the result, whole, instead of the results.
	onlyChildren bool
	// OnlyRevisions omits both results and changes. pace is the minimum interval between events.
	onlyRevisions bool
	pace          time.Duration
	// progress is the interval of progress reports for an idle watch or a restore. 0 disables them.
	progress time.Duration
	// empty makes a restore fail unless the tree is empty.
	empty bool
	// dryRun makes a restore only read and check the backup, and a revert only list the differences.
	dryRun bool
	// temporary is what a revert does with removed data that had a TTL, an owner or on-leave operations, or empty.
	temporary api.TemporaryChoice
	// retrySince is a revision from before the first attempt of a write, or nil.
	retrySince *uint64
	// firstSince is the same for a first attempt that its repetition may overtake.
	firstSince *uint64
	// list requests each mirror in addition to the summary.
	list bool
}

var boolParameters = map[string]func(*options) *bool{
	"replace":             func(o *options) *bool { return &o.replace },
	"children":            func(o *options) *bool { return &o.children },
	"every":               func(o *options) *bool { return &o.every },
	"end-when-slow":       func(o *options) *bool { return &o.endWhenSlow },
	"require-leader":      func(o *options) *bool { return &o.requireLeader },
	"delta":               func(o *options) *bool { return &o.delta },
	"changes":             func(o *options) *bool { return &o.changes },
	"only-changes":        func(o *options) *bool { return &o.onlyChanges },
	"only-children":       func(o *options) *bool { return &o.onlyChildren },
	"only-revisions":      func(o *options) *bool { return &o.onlyRevisions },
	"empty":               func(o *options) *bool { return &o.empty },
	"dry-run":             func(o *options) *bool { return &o.dryRun },
	"list":                func(o *options) *bool { return &o.list },
	"delete-empty-parent": func(o *options) *bool { return &o.deleteEmptyParent },
}

func (o *options) set(name, text string) (err error) {
	label := "parameter " + name
	switch name {
	case "timeout", "progress", "pace":
		return o.setDuration(name, text)
	case "at":
		o.at, o.exact = new(time.Time), true
		*o.at, err = api.ParseTime(text, time.Now())
		if err != nil {
			return requestparse.Invalid("at %.40q: %v", text, err)
		}
	case "read":
		o.linearizable, o.local = text == "linearizable", text == "local"
		if !o.linearizable && !o.local {
			return requestparse.Invalid("read %.40q is neither local nor linearizable", text)
		}
	case "temporary":
		o.temporary = api.TemporaryChoice(text)
		if o.temporary != api.SkipTemporary && o.temporary != api.KeepTemporary {
			return requestparse.Invalid("temporary %.40q is neither skip nor keep", text)
		}
	case "rev", "revision":
		o.exact = o.exact || name == "rev"
		o.revision, err = requestparse.Revision(label, text)
	case "before":
		o.before, err = requestparse.Revision(label, text)
	case "since":
		o.since, o.sinceIdentity, err = parseEventID(label, text)
	case "if-unmodified":
		o.unmodified, err = pointerTo(requestparse.Revision(label, text))
	case api.RetryParameter:
		o.retrySince, err = pointerTo(requestparse.Revision(label, text))
	case api.FirstParameter:
		o.firstSince, err = pointerTo(requestparse.Revision(label, text))
	case "if-held":
		o.held, err = pointerTo(requestparse.Held(text))
	case "path":
		o.path, err = pointerTo(tree.ParsePath(text))
		return requestparse.InField(label, err)
	case "while":
		o.owner, err = pointerTo(tree.ParsePath(text))
		return requestparse.InField(label, err)
	case "ttl":
		o.ttl, err = requestparse.TTL(name, text)
	case "ephemeral":
		o.ephemeral, err = requestparse.TTL(name, text)
	case "offset":
		o.offset, err = requestparse.Int(name, text, math.MaxInt64)
	case "limit":
		o.limit, err = requestparse.Int(name, text, MaxListed)
	case "depth":
		o.depth, err = requestparse.Int(name, text, tree.MaxDepth)
	case "from":
		o.from = new(text)
	case "kind":
		o.kind = text
	case "after":
		o.after, err = requestparse.RecipeCursor(text)
	case "text":
		o.text = text
	case "query":
		o.query = []byte(text)
	default:
		return o.setBool(name, text)
	}
	return err
}

func (o *options) setDuration(name, text string) (err error) {
	switch name {
	case "timeout":
		o.timeout, err = api.ParseDuration(text)
		if err != nil || o.timeout <= 0 || o.timeout > MaxTimeout {
			return requestparse.Invalid("timeout %.40q is not a duration above 0 and up to %v, such as 2s", text, MaxTimeout)
		}
	case "progress":
		o.progress, err = api.ParseDuration(text)
		if err != nil || o.progress < MinProgress {
			return requestparse.Invalid("progress %.40q is not a duration of at least %v, such as 10s", text, MinProgress)
		}
	case "pace":
		o.pace, err = api.ParseDuration(text)
		if err != nil || o.pace < 0 || o.pace > MaxTimeout {
			return requestparse.Invalid("pace %.40q is not a duration up to %v, such as 250ms", text, MaxTimeout)
		}
	}
	return nil
}

func (o *options) setBool(name, text string) error {
	switch on, err := strconv.ParseBool(text); {
	case err != nil:
		return requestparse.Invalid("%s %.40q is neither true nor false", name, text)
	case name == "merge":
		o.merge = &on
	default:
		*boolParameters[name](o) = on
	}
	return nil
}

func pointerTo[T any](v T, err error) (*T, error) { return &v, err }

// parse sets o from the URL parameters. It rejects any but timeout that e does not accept, because
// ignoring a misspelled one would silently weaken a read or widen a write.
func (o *options) parse(values url.Values, e endpoint) error {
	o.timeout, o.limit = DefaultTimeout, defaultListed
	if o.batch != nil {
		o.timeout = o.batch.timeout
	}
	names := make([]string, 0, 8) // on the stack
	for name := range values {
		names = append(names, name)
	}
	slices.Sort(names) // so that the error does not vary
	for _, name := range names {
		_, own := e.own[name]
		if !own && name != "timeout" && !slices.Contains(e.takes, name) {
			return requestparse.Invalid("%s", errtext.UnknownParameter(name, e.parameters()))
		}
		if n := len(values[name]); n > 1 {
			return requestparse.Invalid("parameter %s is given %d times", name, n)
		}
		if own {
			continue
		}
		if err := o.set(name, values[name][0]); err != nil {
			return err
		}
	}
	switch {
	case o.at != nil && (values.Has("rev") || values.Has("revision")):
		return requestparse.Invalid("parameter at conflicts with rev and revision")
	case o.exact && values.Has("revision"):
		return requestparse.Invalid("parameter rev (exactly this revision) conflicts with revision (at least this revision)")
	case o.onlyChanges && values.Has("changes") && !o.changes:
		return requestparse.Invalid("parameter changes=false conflicts with only-changes=true")
	case o.onlyChildren && (o.delta || o.changes || o.onlyChanges || o.onlyRevisions):
		return requestparse.Invalid("parameter only-children=true conflicts with delta, changes, only-changes and only-revisions")
	case o.replace && o.merge != nil && *o.merge:
		return requestparse.Invalid("parameter merge=true conflicts with replace=true")
	case o.endWhenSlow && values.Has("every") && !o.every:
		return requestparse.Invalid("parameter every=false conflicts with end-when-slow=true")
	}
	return nil
}

// lifetimeOps returns the operations that set the lifetime of the item at path.
func (o *options) lifetimeOps(path tree.Path) ([]cluster.Op, error) {
	var ops []cluster.Op
	if o.ttl > 0 {
		ops = append(ops, cluster.Expire(path, o.ttl))
	}
	if o.ephemeral > 0 {
		ops = append(ops, cluster.Ephemeral(path, o.ephemeral))
	}
	if o.owner != nil {
		ops = append(ops, cluster.KeepWhile(path, *o.owner))
	}
	if o.deleteEmptyParent && len(path) > 1 { // the root is never deleted
		ops = append(ops, cluster.DeleteWhenEmpty(path[:len(path)-1]))
	}
	if len(path) == 0 && len(ops) > 0 {
		return nil, requestparse.Invalid("the root cannot expire: parameters %q need the path of an item", lifetimeParameters)
	}
	return ops, nil
}

// pathOrRoot returns the path parameter, whose default is the root.
func (o *options) pathOrRoot() tree.Path {
	if o.path == nil {
		return nil
	}
	return *o.path
}
