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
