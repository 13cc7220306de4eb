package web

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
)

var (
	viewsParameters = []string{"since", "revision", "delta", "pace", "progress", "require-leader"}
	// formParameters choose forms of events that only Select has.
	formParameters = []string{"changes", "only-changes", "only-children"}
	// refusedParameters ask for what no feed sends. A client would not notice if they were ignored.
	refusedParameters = []string{"rev", "at", "every", "end-when-slow", "only-revisions"}

	viewsResource  = feedResource(viewsParameters)
	selectResource = feedResource(slices.Concat([]string{"path"}, viewsParameters, formParameters))
)

func feedResource(takes []string) resource {
	return resource{http.MethodGet: {serve: (*handler).watch, who: callers, takes: takes}}
}

// resource returns the only resource of the feed.
func (f *feed) resource() resource {
	if f.hasViews() {
		return viewsResource
	}
	return selectResource
}

// hasViews reports whether f, which may be nil, serves FeedConfig.Views.
func (f *feed) hasViews() bool { return f != nil && f.Views != nil }

// prepareParameters removes the service's own parameters from values, and adds the feed's defaults.
func (f *feed) prepareParameters(values url.Values, e endpoint) error {
	for _, name := range slices.Concat(formParameters, refusedParameters) {
		if values.Has(name) && !slices.Contains(e.takes, name) {
			return requestparse.Invalid("parameter %s is reserved, and this feed does not support it; give a parameter of the service another name", name)
		}
	}
	maps.DeleteFunc(values, func(name string, _ []string) bool { return name != "timeout" && !slices.Contains(e.takes, name) })
	if f.hasViews() && !values.Has("delta") {
		values.Set("delta", "true")
	}
	return nil
}

// beforeAuthentication does what a request of a feed needs before the service's function is called. done reports
// that the request has got its response.
func (h *handler) beforeAuthentication(c *call) (done bool, _ error) {
	values := c.r.URL.Query()
	if !values.Has("revision") && !values.Has(api.StreamParameter) {
		return false, nil
	}
	revision, err := requestparse.Revision("parameter revision", values.Get("revision"))
	switch {
	case err != nil:
		return false, err
	case !values.Has(api.StreamParameter):
		c.neverIssued, err = h.awaitBriefly(c.r.Context(), revision)
		return false, conceal(err)
	}
	// Only the stream's own client knows the ID, and the stream authorizes the event.
	found, _ := h.feed.streams.Load(values.Get(api.StreamParameter))
	milestones, isOpen := found.(*nodehook.Milestones)
	if isOpen && milestones.Add(revision) {
		c.w.WriteHeader(http.StatusNoContent)
	} else { // an ordinary response behind a load balancer, so it is not recorded as a failure
		writeProblem(c.w, errNoStream)
	}
	return true, nil
}

var (
	errNoStream = fmt.Errorf("%w: this node cannot report the revision on that stream; open a new stream with the parameter revision", errNoResource)
	errLagging  = fmt.Errorf("%w: this node has not reached the revision", cluster.ErrNotReady)
)

// briefWait is the limit for each of the two steps of awaitBriefly.
const briefWait = time.Second

// awaitBriefly waits for revision on behalf of a caller that is still unknown. neverIssued reports that the cluster
// does not have that revision, as after a rollback. An error would then keep the client out for good.
func (h *handler) awaitBriefly(ctx context.Context, revision uint64) (neverIssued bool, _ error) {
	if h.gate.Revision() >= revision {
		return false, nil
	}
	select {
	case h.feed.waits <- struct{}{}:
		defer h.feed.waits.release()
	default:
		return false, errWatches
	}
	ctx, cancel := context.WithTimeout(ctx, 2*briefWait)
	defer cancel()
	local, cancelLocal := context.WithTimeout(ctx, briefWait)
	defer cancelLocal()
	_, err := h.awaitRevision(local, revision)
	if err == nil || local.Err() == nil {
		return false, err
	}
	latest, err := h.node.Read(ctx)
	switch {
	case err == nil:
		return latest.Revision() < revision, nil
	case h.gate.Revision() >= revision:
		return false, nil
	}
	return false, errLagging
}
