// Package turns lets optimistic transactions that compete for a key take turns. Without turns, the
// leader's callers would win every race, because the leader sees each change first.
//
// Turns only decide who tries next. The conditions of each command decide what is correct, so a turn
// that is lost, late or skipped costs at most a retry. Nothing here is stored or replicated.
//
//  1. Every node sees rejected conditions in the log, and marks their keys as contended for a short
//     time (contended.go). That is how a node that always wins learns that others lose.
//  2. A transaction that writes a contended key, or has had a conflict, waits in its node's queue for
//     those keys (queue.go).
//  3. The node asks the leader for one turn for all quick calls of a queue, and for separate turns for the keys of
//     slower calls (schedule.go, client.go). The leader grants all keys of a request at once, in the order of
//     arrival, so turns cannot deadlock (arbiter.go).
//  4. During the turn, the calls run one at a time on committed data, and the node sends their commands in one
//     batch (turn.go). A call whose reads an earlier call will invalidate waits for the next turn. The exception
//     is an update of a single item, which runs on the result of earlier updates of that item (slot.go).
//  5. The leader ends the turn as soon as it applies a change to one of the keys. That change has either
//     completed the turn or invalidated it, and waiting for a release would add a round trip. The node releases
//     any other turn, such as one for a list of children. A follower that is next in line begins its turn when it
//     applies that change itself (ahead.go).
package turns

import "time"

const (
	// MaxRun is how long a call's function may keep the other calls of its node waiting.
	MaxRun = 250 * time.Millisecond
	// maxHold is how long a node may keep the other nodes waiting.
	maxHold = 2 * MaxRun
	// maxKeys limits the keys of one turn, and maxKeyBytes the length of one key.
	maxKeys, maxKeyBytes = 64, 512
)
