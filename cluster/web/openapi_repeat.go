package web

import "example.com/gstate/cluster/web/api"

// repetition describes an operation whose repetition with the same idempotency key does not get the first response.
type repetition struct {
	// ignoresKey reports that the key has no effect. The description still lists it, for the clients that were generated with it.
	ignoresKey bool
	text       string
}

var (
	repeatedFinish       = repetition{text: "A repetition with the same key changes nothing, and returns the node's current revision."}
	repeatedMemberChange = repetition{text: "The key is stored only after a success. A repetition then changes nothing, and returns the current members."}
	repeatedIntervention = repetition{text: "A repetition with the same key does only what the first request left undone, and returns the node's current revision."}
)

// repetitions maps the IDs of such operations to their rules.
var repetitions = map[string]repetition{
	"takeTask":       {ignoresKey: true, text: "A repetition takes another task. The task of a lost response is delivered again after its TTL."},
	"extendTask":     {ignoresKey: true, text: "A repetition restarts the TTL again."},
	"acquireLock":    {text: "A repetition with the same key keeps its place in the queue and restarts the TTL. It fails with not_found if its entry is gone."},
	"revertItem":     {text: "A repetition with the same key changes nothing. It counts the changes that the history no longer has as omitted."},
	"compactHistory": {text: "A repetition changes nothing, and returns the revision that is now the oldest."},

	"ackTask": repeatedFinish, "failTask": repeatedFinish,

	"addMember": repeatedMemberChange, "changeMember": repeatedMemberChange, "removeMember": repeatedMemberChange,

	"breakLock": repeatedIntervention, "retryTasks": repeatedIntervention, "cancelTask": repeatedIntervention,
	"purgeQueue": repeatedIntervention, "pauseQueue": repeatedIntervention, "resumeQueue": repeatedIntervention,
	"pauseSchedule": repeatedIntervention, "resumeSchedule": repeatedIntervention, "runSchedule": repeatedIntervention,
}

// keyParameters describes the parameters with which a client repeats the write with the given operation ID.
func keyParameters(id string) []openAPIParameter {
	const unique = "A unique text of up to 255 bytes. "
	since, key := parameterDocs["query"][api.RetryParameter], unique+"A repetition of the request with the same key gets the first response."
	if rule, ok := repetitions[id]; rule.ignoresKey {
		since.text, key = "Ignored.", "Ignored. "+rule.text
	} else if ok {
		key = unique + rule.text
	}
	return []openAPIParameter{
		{Name: api.RetryParameter, In: "query", Description: since.text, Schema: since.schema},
		{Name: api.KeyHeader, In: "header", Description: key, Schema: stringSchema},
	}
}
