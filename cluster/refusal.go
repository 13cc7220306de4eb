package cluster

import (
	"context"
	"slices"
	"strconv"

	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/writes/author"
)

// The HTTP statuses of a refusal. This package does not import net/http.
const unauthenticated, forbidden, rateLimited = 401, 403, 429

var refusalStatuses = [...]int{unauthenticated, forbidden, rateLimited}

// Refusal describes an HTTP request that was refused because of its caller.
type Refusal struct {
	// Status is 401, 403, or 429 for a request above the caller's rate limit.
	Status int
	// Route is the method and the route, such as "PUT /v1/state". It is logged, so it should have
	// neither keys nor parameters, which may be secret.
	Route string
	// Remote is the client's network address.
	Remote string
}

// RecordRefusal counts a refusal of the author of ctx in the metric gstate_http_refused_total. It logs up
// to 5 refusals of each status at once, and then one in 10 s. It ignores other statuses than those of
// a [Refusal]. The handlers of packages web and couch call it, and a service may for its own routes.
func (n *Node) RecordRefusal(ctx context.Context, r Refusal) {
	at, caller := slices.Index(refusalStatuses[:], r.Status), author.Of(ctx)
	switch {
	case at < 0:
		return
	case r.Status == unauthenticated:
		caller = "" // a name that failed to authenticate may be a misplaced password
	case r.Status == rateLimited:
		n.load.Record(ctx, load.Limited, nil)
	}
	if log, suppressed := n.refusals[at].Add(); log {
		n.log.Warn("request refused", "status", r.Status, "caller", escaped(caller), "route", escaped(r.Route), "remote", escaped(r.Remote), "suppressed", suppressed)
	}
}

// escaped returns text without line breaks or control characters.
func escaped(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

func (n *Node) refusalMetrics() []Metric {
	refused := Metric{
		Name: "gstate_http_refused_total", Kind: Counter, Label: "status",
		Help: "HTTP requests refused for their credentials (401), a permission (403) or their caller's rate limit (429).",
	}
	for at, status := range refusalStatuses {
		refused.Samples = append(refused.Samples, Sample{Label: strconv.Itoa(status), Value: float64(n.refusals[at].Total())})
	}
	return []Metric{refused}
}
