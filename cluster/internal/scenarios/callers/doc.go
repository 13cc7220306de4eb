// Package callers tests the guarantees with concurrent callers on one node. A node batches, shares and
// orders the work of its callers, so they take paths that one caller on each node never reaches.
//
// Each test has a table of the public calls that one guarantee covers. Add a row for a new call.
package callers
