// Package client sends the harness's requests to the nodes' HTTP API, and classifies each response
// for the history. It never sends a write twice, and returns Fail only if the operation certainly
// had no effect:
//
//	200 or 201 with a revision                 OK
//	404 for a read                             OK, not found
//	not_found, exists, conflict                Fail, decided by the tree
//	invalid, too_large, no_leader, busy, ...   Fail
//	the connection could not be opened         Fail
//	anything else, for a read                  Fail
//	anything else, for a write                 Info
//
// "Anything else" is a broken connection, a timeout, the codes outcome_unknown and internal, or a
// malformed response, which gets the code history.Unexpected.
package client
