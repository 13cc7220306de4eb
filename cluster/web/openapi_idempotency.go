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

// keyParameters describes the parameters with which a client repeats the write.
func keyParameters(rule repetition) []openAPIParameter {
	const unique = "A unique text of up to 255 bytes. "
	since, key := parameterDocs["query"][api.RetryParameter], unique+"A repetition of the request with the same key gets the first response."
	if rule.ignoresKey {
		since.text, key = "Ignored.", "Ignored. "+rule.text
	} else if rule.text != "" {
		key = unique + rule.text
	}
	return []openAPIParameter{
		{Name: api.RetryParameter, In: "query", Description: since.text, Schema: since.schema},
		{Name: api.KeyHeader, In: "header", Description: key, Schema: stringSchema},
	}
}
