// Package api declares the wire format of gstate's HTTP API: the JSON objects of
// its requests and responses, its error codes, and the encoding of tree paths in
// URLs. Package [example.com/gstate/cluster/web] serves the API, and package
// [example.com/gstate/cluster/web/client] calls it.
//
// A later release may add fields and error codes, but does not remove or change
// any. Stored values and query results are [encoding/json.RawMessage]s, so that
// 64-bit integers keep their precision. Paths are in the text form of
// [example.com/gstate/tree.ParsePath].
//
// The OpenAPI description repeats the comments of the responses and their fields. The API reference is docs/http-api.md.
package api
