package client

import (
	"encoding/json"
	"strings"

	"example.com/gstate/jepsen-like/history"
)

// transaction returns the body of a transaction.
func transaction(request history.Request) []byte {
	return object(map[string]any{"if": clauses(request.If), "then": clauses(request.Then)})
}

func clauses(list []history.Clause) []json.RawMessage {
	forms := []json.RawMessage{}
	for _, clause := range list {
		forms = append(forms, form(clause))
	}
	return forms
}

// form returns a clause as the HTTP API encodes it. Paths are arrays of keys, which need no
// quoting.
func form(c history.Clause) json.RawMessage {
	path := strings.Split(c.Item, "/")
	switch c.Function {
	case history.Matches:
		return object(map[string]any{"matches": c.Query, "path": path, "result": c.Result})
	case history.Unmodified:
		return object(map[string]any{"unmodified": path, "since": c.Since})
	case history.Missing, history.Remove:
		return object(map[string]any{string(c.Function): path})
	}
	return object(map[string]any{string(c.Function): path, "value": c.Value})
}

// object returns the JSON of members, and panics if there is none.
func object(members map[string]any) json.RawMessage {
	text, err := json.Marshal(members)
	if err != nil {
		panic("client: cannot encode a clause as JSON: " + err.Error())
	}
	return text
}
