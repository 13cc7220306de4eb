// Package requestparse parses the parts of a request to the HTTP API: bodies, transactions, batches, entity tags, URL paths and
// parameters. Input that it does not recognize is an error. It reads from no connection, and checks no permission.
package requestparse
