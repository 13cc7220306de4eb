package openapi

import "example.com/gstate/cluster/web/api"

// Repetition describes an operation whose repetition with the same idempotency key does not get the first response.
type Repetition struct {
	// IgnoresKey reports that the key has no effect. The description still lists it, for the clients that were generated with it.
	IgnoresKey bool
	Text       string
}

var (
	RepeatedFinish       = Repetition{Text: "A repetition with the same key changes nothing, and returns the node's current revision."}
	RepeatedMemberChange = Repetition{Text: "The key is stored only after a success. A repetition then changes nothing, and returns the current members."}
	RepeatedIntervention = Repetition{Text: "A repetition with the same key does only what the first request left undone, and returns the node's current revision."}
)

// KeyParameters describes the parameters with which a client repeats the write.
func KeyParameters(rule Repetition) []Parameter {
	const unique = "A unique text of up to 255 bytes. "
	since, key := ParameterDocs["query"][api.RetryParameter], unique+"A repetition of the request with the same key gets the first response."
	if rule.IgnoresKey {
		since.Text, key = "Ignored.", "Ignored. "+rule.Text
	} else if rule.Text != "" {
		key = unique + rule.Text
	}
	return []Parameter{
		{Name: api.RetryParameter, In: "query", Description: since.Text, Schema: since.Schema},
		{Name: api.KeyHeader, In: "header", Description: key, Schema: String},
	}
}
