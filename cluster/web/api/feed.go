package api

// KeepAliveHeader is the response header with the interval of a feed's keep-alive comments, in milliseconds.
const KeepAliveHeader = "Gstate-Keep-Alive"

// StreamHeader is the response header with the random ID of a feed's stream; see [StreamParameter].
const StreamHeader = "Gstate-Stream"

// ViewsHeader is the response header of a feed's stream that is "true" if the keys of the result are the names of views,
// and otherwise "false".
const ViewsHeader = "Gstate-Views"

// StreamParameter is the URL parameter that names an open stream of a feed by its [StreamHeader]. Together with the
// parameter "revision", it asks that stream for a progress event once the node has applied that revision. The response has
// status 204, or 404 if the client must open a new stream instead.
const StreamParameter = "gstate-stream"

// ResumeParameter is the URL parameter, or the request header, with whose value "true" the client of a feed says that it keeps its
// result between streams. A stream that reaches its maximum age then ends with a progress event, and with an ID that has a hash of
// the result. The client returns that ID in the header Last-Event-ID or the parameter "since", to any node.
//
// If the caller's present result has the same hash, the new stream does not begin with a reset, but with an empty patch, or
// with [EventSynced] if the request does not want patches. A client that has discarded its result must not send that ID.
// A cluster below feature level 10 issues no such ID.
const ResumeParameter = "gstate-resume"
