package api

// ProbeQuery is the body of the POST /v1/query with which a client tests a node before it writes. It does not
// count as a read, as a refusal or against a rate limit.
const ProbeQuery = `{"path":"gstate-probe"}`

// Load is the response to GET /v1/load: the busiest paths and callers of all members and mirrors.
type Load struct {
	// Window is the time over which the rates are averaged, in seconds.
	Window float64 `json:"window"`
	// Paths and Callers each divide the whole load into at most 50 rows, busiest first.
	Paths   []LoadRow `json:"paths"`
	Callers []LoadRow `json:"callers"`
	// Nodes is the number of members and mirrors that are included.
	Nodes int `json:"nodes"`
	// Missing lists the members that are not included. Nor are their mirrors.
	Missing []MissingMember `json:"missing,omitempty"`
	// MissingMirrors is the number of mirrors of the other members that did not report.
	MissingMirrors int `json:"missing_mirrors,omitempty"`
}

// LoadRow is the load of one path or caller. On a busy node, the figures are estimates.
type LoadRow struct {
	// Name is a dotted path, or a caller.
	Name string `json:"name"`
	// Others reports that the row is the sum of the paths below Name, or of the callers, that have no row.
	Others bool `json:"others,omitempty"`
	// Writes, Reads and Events are per second. Events are those that watches delivered.
	Writes float64 `json:"writes"`
	Reads  float64 `json:"reads"`
	Events float64 `json:"events"`
	// Limited is the number of requests per second that exceeded a caller's rate limit.
	Limited float64 `json:"limited,omitempty"`
	// Watches is the number of open watches.
	Watches int `json:"watches"`
}

// MissingMember is a member that did not report its load, with the reason.
type MissingMember struct {
	ID    string `json:"id"`
	Error string `json:"error"`
}
