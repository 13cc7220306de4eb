package web

import (
	"errors"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// options holds the parsed URL parameters of a request.
type options struct {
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
	linearizable bool
	// ttl is the TTL of the written item's lease. ephemeral ties the item to this node's session, and is
	// how long the session may go unrenewed. 0 means unset.
	ttl, ephemeral time.Duration
	// owner is the path of the written item's owner, or nil.
	owner *tree.Path
	// deleteEmptyParent marks the item's parent with cluster.DeleteWhenEmpty.
	deleteEmptyParent bool
	// replace makes a set delete the fields that the value omits.
	replace bool
	// noMerge makes a set overwrite the item, which need not exist.
	noMerge bool
	// children makes a get include the metadata of the item's children.
	children bool
	// from and offset select the first child of a listing. limit is the page size, and depth the number
	// of levels. text is the search string, or a watch's query in text form.
	from                 *string
	offset, limit, depth int
	text                 string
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
	// onlyChanges requests them without the results.
	delta, changes, onlyChanges bool
	// onlyRevisions omits both results and changes. pace is the minimum interval between events.
	onlyRevisions bool
	pace          time.Duration
	// progress is the interval of progress reports for an idle watch or a restore. 0 disables them.
	progress time.Duration
	// empty makes a restore fail unless the tree is empty.
	empty bool
	// dryRun makes a restore only read and check the backup, and a revert only list the differences.
	dryRun bool
	// retrySince is a revision from before the first attempt of a write, or nil.
	retrySince *uint64
	// list requests each mirror in addition to the summary.
	list bool
}

// parameters maps each URL parameter to its parser.
var parameters = map[string]func(o *options, text string) error{
	"timeout":  (*options).setTimeout,
	"revision": (*options).setRevision,
	"rev":      (*options).setExactRevision,
	"at": func(o *options, text string) error {
		at, err := api.ParseTime(text, time.Now())
		if o.at, o.exact = &at, true; err != nil {
			return invalid("at %.40q: %v", text, err)
		}
		return nil
	},
	"if-unmodified": func(o *options, text string) error {
		revision, err := parseRevision("parameter if-unmodified", text)
		o.unmodified = &revision
		return err
	},
	"before":  (*options).setBefore,
	"read":    (*options).setRead,
	"replace": boolParameter("replace", func(o *options) *bool { return &o.replace }),
	"merge": func(o *options, text string) error {
		var merge bool
		err := boolParameter("merge", func(*options) *bool { return &merge })(o, text)
		o.noMerge = !merge
		return err
	},
	"ttl": func(o *options, text string) (err error) {
		o.ttl, err = parseTTL("ttl", text)
		return err
	},
	"ephemeral": func(o *options, text string) (err error) {
		o.ephemeral, err = parseTTL("ephemeral", text)
		return err
	},
	"while":          (*options).setOwner,
	"children":       boolParameter("children", func(o *options) *bool { return &o.children }),
	"from":           func(o *options, text string) error { o.from = &text; return nil },
	"offset":         intParameter("offset", math.MaxInt64, func(o *options) *int { return &o.offset }),
	"limit":          intParameter("limit", MaxListed, func(o *options) *int { return &o.limit }),
	"depth":          intParameter("depth", tree.MaxDepth, func(o *options) *int { return &o.depth }),
	"text":           func(o *options, text string) error { o.text = text; return nil },
	"if-held":        (*options).setHeld,
	"query":          func(o *options, text string) error { o.query = []byte(text); return nil },
	"path":           (*options).setPath,
	"since":          (*options).setSince,
	"every":          boolParameter("every", func(o *options) *bool { return &o.every }),
	"end-when-slow":  boolParameter("end-when-slow", func(o *options) *bool { return &o.endWhenSlow }),
	"require-leader": boolParameter("require-leader", func(o *options) *bool { return &o.requireLeader }),
	"delta":          boolParameter("delta", func(o *options) *bool { return &o.delta }),
	"changes":        boolParameter("changes", func(o *options) *bool { return &o.changes }),
	"only-changes":   boolParameter("only-changes", func(o *options) *bool { return &o.onlyChanges }),
	"only-revisions": boolParameter("only-revisions", func(o *options) *bool { return &o.onlyRevisions }),
	"pace":           (*options).setPace,
	"progress":       (*options).setProgress,
	"empty":          boolParameter("empty", func(o *options) *bool { return &o.empty }),
	"dry-run":        boolParameter("dry-run", func(o *options) *bool { return &o.dryRun }),
	"list":           boolParameter("list", func(o *options) *bool { return &o.list }),

	"delete-empty-parent": boolParameter("delete-empty-parent", func(o *options) *bool { return &o.deleteEmptyParent }),
	api.RetryParameter: func(o *options, text string) error {
		revision, err := parseRevision("parameter "+api.RetryParameter, text)
		o.retrySince = &revision
		return err
	},
}

// parseOptions parses the URL parameters. It rejects any but timeout that are not in takes, because
// ignoring a misspelled one would silently weaken a read or widen a write.
func parseOptions(rawQuery string, takes []string) (options, error) {
	parsed := options{timeout: DefaultTimeout, limit: defaultListed}
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return parsed, invalid("URL parameters: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name != "timeout" && !slices.Contains(takes, name) {
			return parsed, invalid("unknown parameter %.40q, expected one of %q", name, append(takes[:len(takes):len(takes)], "timeout"))
		}
		if n := len(values[name]); n > 1 {
			return parsed, invalid("parameter %s is given %d times", name, n)
		}
		if err := parameters[name](&parsed, values[name][0]); err != nil {
			return parsed, err
		}
	}
	if parsed.at != nil && (values.Has("rev") || values.Has("revision")) {
		return parsed, invalid("parameter at conflicts with rev and revision")
	}
	if parsed.exact && values.Has("revision") {
		return parsed, invalid("parameter rev (exactly this revision) conflicts with revision (at least this revision)")
	}
	if parsed.onlyChanges && values.Has("changes") && !parsed.changes {
		return parsed, invalid("parameter changes=false conflicts with only-changes=true")
	}
	if parsed.replace && values.Has("merge") && !parsed.noMerge {
		return parsed, invalid("parameter merge=true conflicts with replace=true")
	}
	if parsed.endWhenSlow && values.Has("every") && !parsed.every {
		return parsed, invalid("parameter every=false conflicts with end-when-slow=true")
	}
	return parsed, nil
}

func (o *options) setTimeout(text string) error {
	timeout, err := api.ParseDuration(text)
	if err != nil || timeout <= 0 || timeout > MaxTimeout {
		return invalid("timeout %.40q is not a duration above 0 and up to %v, such as 2s", text, MaxTimeout)
	}
	o.timeout = timeout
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
		return nil, invalid("the root cannot expire: parameters %q need the path of an item", lifetimeParameters)
	}
	return ops, nil
}

// parseTTL parses a lease TTL. name identifies the input in the error.
func parseTTL(name, text string) (time.Duration, error) {
	ttl, err := api.ParseDuration(text)
	if errors.Is(err, api.ErrNoUnit) {
		return 0, invalid("%s %q: %v", name, text, err)
	}
	if err != nil || ttl <= 0 {
		return 0, invalid("%s %.40q is not a duration above 0, such as 30s", name, text)
	}
	return ttl, nil
}

func (o *options) setRevision(text string) (err error) {
	o.revision, err = parseRevision("parameter revision", text)
	return err
}

func (o *options) setExactRevision(text string) (err error) {
	o.exact = true
	o.revision, err = parseRevision("parameter rev", text)
	return err
}

func (o *options) setBefore(text string) (err error) {
	o.before, err = parseRevision("parameter before", text)
	return err
}

// pathOrRoot returns the path parameter, whose default is the root.
func (o *options) pathOrRoot() tree.Path {
	if o.path == nil {
		return nil
	}
	return *o.path
}

func (o *options) setRead(text string) error {
	if text != "local" && text != "linearizable" {
		return invalid("read %.40q is neither local nor linearizable", text)
	}
	o.linearizable = text == "linearizable"
	return nil
}

// boolParameter returns the parser of a boolean parameter.
func boolParameter(name string, field func(*options) *bool) func(*options, string) error {
	return func(o *options, text string) (err error) {
		if *field(o), err = strconv.ParseBool(text); err != nil {
			return invalid("%s %.40q is neither true nor false", name, text)
		}
		return nil
	}
}

// intParameter returns the parser of an integer parameter in the range [0, most]. A 32-bit node
// accepts the same range, and saturates the value.
func intParameter(name string, most int64, field func(*options) *int) func(*options, string) error {
	return func(o *options, text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 0 || n > most {
			return invalid("%s %.40q is not an integer from 0 to %d", name, text, most)
		}
		*field(o) = int(min(n, math.MaxInt))
		return nil
	}
}

// setHeld parses PATH:TOKEN. It splits at the last colon, because a key may contain colons.
func (o *options) setHeld(text string) error {
	colon := strings.LastIndexByte(text, ':')
	if colon < 0 {
		return invalid("if-held %.40q is not of the form PATH:TOKEN, such as locks.a:17", text)
	}
	path, err := tree.ParsePath(text[:colon])
	if err != nil {
		return inField("parameter if-held", err)
	}
	token, err := parseRevision("token of if-held", text[colon+1:])
	held := cluster.Held(path, token)
	o.held = &held
	return err
}

func (o *options) setPath(text string) error {
	path, err := tree.ParsePath(text)
	o.path = &path
	return inField("parameter path", err)
}

func (o *options) setOwner(text string) error {
	path, err := tree.ParsePath(text)
	o.owner = &path
	return inField("parameter while", err)
}

// parseRevision parses a revision. name identifies the input in the error.
func parseRevision(name, text string) (uint64, error) {
	revision, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, invalid("%s %.40q is not a revision (a non-negative integer)", name, text)
	}
	return revision, nil
}
