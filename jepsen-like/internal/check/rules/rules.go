// Package rules states the guarantee that each checker tests, for the harness's output and reports.
package rules

// Guarantee returns what must hold for the named rule, or "" if the rule is unknown.
func Guarantee(rule string) string { return guarantees[rule] }

// Label returns a rule's name in text for people. JSON and the mutants' headers use the rule itself.
func Label(rule string) string {
	if rule == "witness" {
		return "replay"
	}
	return rule
}

var guarantees = map[string]string{
	"agreement":    "All nodes end with the same tree.",
	"availability": "Write outages are bounded.",
	"contract":     "Every response follows the HTTP API, and none reports an internal error.",
	"counters":     "Each increment is applied exactly once, and a reported outcome stays true.",
	"crash":        "No node exits unexpectedly.",
	"digests":      "Nodes at the same revision have the same digest (hash of the tree).",
	"general":      "Every response to the general workload matches a sequential model of the tree.",
	"inserts":      "Every acknowledged insert is on every node, and no rejected insert is on any.",
	"items":        "Each write, rejection and read of an item is possible at its revision.",
	"leases":       "No item expires early or much too late, and none comes back.",
	"linearizable": "The history of each register is linearizable.",
	"lists":        "Transactions are strictly serializable: their dependency graph has no cycle.",
	"liveness":     "A ready node serves, a healthy quorum makes progress, and all nodes converge after the faults.",
	"locks": "Fencing tokens increase, a lock has one holder, " +
		"and a former holder's writes are rejected.",
	"lost-updates": "Of two writes conditional on the same revision, at most one is accepted.",
	"resources":    "Memory, file descriptors, threads and goroutines stay bounded.",
	"restarts": "A restarted node's local reads include every write " +
		"acknowledged before the restart.",
	"restore": "A restore is one write that leaves the backup's content on every node, " +
		"keeps held locks and skips revisions.",
	"revisions": "Each write gets a unique revision (its position in the total order of writes). " +
		"Revisions have no gaps and respect real-time order.",
	"sessions": "A running node's local reads never go back, " +
		"and include the writes acknowledged through it.",
	"set":           "An element that was acknowledged or read appears in every later linearizable read.",
	"stale-updates": "An update sent after its item's deletion was acknowledged is rejected.",
	"staleness":     "Without faults, local reads lag by a bounded time.",
	"watches": "Watch events are correct, ordered and not repeated. " +
		"A gap is reported, and the last event matches the final state.",
	"witness": "The change feeds of all nodes form one history. Replayed on a model, it contains each " +
		"acknowledged write once and no rejected write, and explains every read, rejection and backup.",

	// Kinds of simulated runs that call the Go API. The other kinds share a name with a rule above.
	"bookings":  "A transaction that decides by a listing or a query sees no phantoms.",
	"counter":   "Each increment is applied exactly once, and a reported outcome stays true.",
	"history":   "Reads of earlier revisions and resumed watches match a replay of the Raft log.",
	"registers": "The history of each register is linearizable.",

	// The kind of simulated run that calls the Go client.
	"batches": "Calls that share a request are strictly serializable, and each write is applied exactly once, also if the response is lost.",

	// The kind of simulated run that calls Map.Migrate.
	"migrations": "A migration reaches every record, loses no edit or unknown field, and recreates no deleted record.",

	// The kind of simulated run that calls Map.Unique.
	"unique": "No two records ever share the value of a unique field.",

	// The kind of simulated run with uneven disks and links.
	"visibility": "A linearizable read includes every write that any node has shown before.",

	// The kind of simulated run that calls Reconciler.Run.
	"reconcilers": "After the faults, every status matches its last spec and dependencies, and no fenced write of a former owner has applied.",

	// The kind of simulated run that loses the cluster.
	"disasters": "Across recoveries and restores, revisions and fencing tokens increase, the state is one that a cluster had, " +
		"a keyed write is applied at most once, and a revert returns to a real past without breaking a lock.",

	// The kind of simulated run that loses whole zones.
	"zones": "Writes continue through the loss of one zone in three, the voters are spread, " +
		"and the leadership reaches the best zone after a bounded number of changes.",

	// The kind of simulated run that restarts members without a quorum.
	"outages": "A member that restarts without a quorum serves what it had applied, and only committed writes.",

	// The kind of simulated run whose members take snapshots as they stop.
	"deploys": "A graceful stop loses no write and no history, even if the power fails during its snapshot.",

	// The kind of simulated run with failing names, distant links and machines that vanish.
	"networks": "Every member and mirror catches up under continuing writes, within a time that follows from the bytes and the link.",

	// The kind of simulated run without faults.
	"fairness": "No caller of a transaction, lock or semaphore starves, on whichever node it runs.",

	// Kinds of simulated runs that use package recipe.
	"elections":  "An election has one leader, which its observers see and whose successors fence it.",
	"ids":        "IDs are unique, and those of one generator increase.",
	"partitions": "Each partition has one owner, and the instances own equal parts after as few moves as possible.",
	"schedules":  "Each scheduled time fires in order, never early, and commits its writes exactly once.",
	"tasks":      "A task is never early, has one worker, and is delivered until it is acknowledged once. A graceful stop uses no delivery.",
	"reactions":  "One instance at a time handles every change, in order and at least once.",
	"rwlocks":    "A read-write lock has one writer or only readers, in the order of their arrival.",
	"semaphores": "A semaphore grants all its permits and no more, and fences former holders.",

	// Raft's invariants.
	"committed-entries":   "A committed entry never changes.",
	"election-safety":     "A term has at most one leader.",
	"leader-completeness": "A leader has every entry that was committed in its term or earlier.",
	"durable-commits":     "A node commits only entries that are on the disks of a quorum.",
	"log-matching":        "Logs that share an entry's index and term are identical up to that entry.",
}
