package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/history"
)

var methods = map[history.Function]string{
	history.Insert: http.MethodPost,
	history.Update: http.MethodPatch,
	history.Put:    http.MethodPut,
	history.Remove: http.MethodDelete,
	history.Get:    http.MethodGet,

	history.Transact: http.MethodPost,
	history.Outcome:  http.MethodPost,
}

// routes are the URL paths of the functions that do not address an item.
var routes = map[history.Function]string{history.Transact: "/v1/transaction", history.Outcome: "/v1/outcome"}

// definiteCodes are the codes that prove that a write was not applied.
var definiteCodes = []string{
	history.NotFound, history.Exists, history.Conflict,
	"wrong_kind", "invalid", "too_large", "quota", "level", "no_leader", "not_ready", "busy", "closed", "timeout",
	history.GivenUp,
}

// Do performs one operation and classifies its outcome as the package comment describes. It waits
// until ctx is done or for at most 2 s.
func (c *Client) Do(ctx context.Context, request history.Request) (history.Kind, history.Answer) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	m := jsonMessage(methods[request.Function], cmp.Or(routes[request.Function], itemPath(request.Item)), options(request), content(request))
	if request.IfMatch > 0 {
		m.Header.Set("If-Match", strconv.FormatUint(request.IfMatch, 10))
	}
	if request.Keyed {
		// Under the canonical spelling, an http.Transport would repeat the write by itself.
		m.Header["idempotency-key"] = []string{fmt.Sprint("write-", request.Number)}
	}
	status, body, err := c.Send(ctx, request.Node, m)
	if Unsent(err) {
		return history.Fail, history.Answer{Detail: err.Error()}
	}
	if err != nil {
		return unknown(request), history.Answer{Detail: err.Error()}
	}
	if status == http.StatusOK || status == http.StatusCreated {
		return done(request, status, body)
	}
	return failed(request, status, body)
}

// itemPath returns the URL path of an item. An empty item is the root.
func itemPath(item string) string {
	keys := strings.Split(item, "/")
	for i, key := range keys {
		keys[i] = url.PathEscape(key)
	}
	return "/v1/state/" + strings.Join(keys, "/")
}

// pathText formats an item as a path parameter. The workloads' keys need no quoting.
func pathText(item string) string { return strings.ReplaceAll(item, "/", ".") }

func options(request history.Request) url.Values {
	query := url.Values{"timeout": {cmp.Or(request.Timeout, nodeTimeout).String()}}
	if request.Function == history.Put {
		query.Set("merge", "true")
	}
	if request.Linearizable {
		query.Set("read", "linearizable")
	}
	if request.AtLeast > 0 {
		query.Set("revision", strconv.FormatUint(request.AtLeast, 10))
	}
	if request.RetrySince != nil {
		query.Set("retry-since", strconv.FormatUint(*request.RetrySince, 10))
	}
	if request.TTL > 0 {
		query.Set("ttl", request.TTL.String())
	}
	if request.Ephemeral > 0 {
		query.Set("ephemeral", request.Ephemeral.String())
	}
	if request.While != "" {
		query.Set("while", pathText(request.While))
	}
	if request.Held != "" {
		query.Set("if-held", fmt.Sprintf("%s:%d", pathText(request.Held), request.Token))
	}
	return query
}

// content returns the request body: a transaction, an outcome lookup, or the operation's number,
// under its field if it has one. Removals and reads have no body.
func content(request history.Request) []byte {
	switch request.Function {
	case history.Transact:
		return object(map[string]any{"if": clauses(request.If), "then": clauses(request.Then)})
	case history.Outcome:
		return fmt.Appendf(nil, "{\"write\":%q}", request.Write)
	}
	if !request.Function.Writes() || request.Function == history.Remove {
		return nil
	}
	number := strconv.FormatInt(request.Number, 10)
	if request.Field == "" {
		return []byte(number)
	}
	return fmt.Appendf(nil, "{%q:%s}", request.Field, number)
}

// unknown returns the kind of an operation with an unknown result. A read has no effect, so it
// simply failed.
func unknown(request history.Request) history.Kind {
	if request.Function.Writes() {
		return history.Info
	}
	return history.Fail
}

// success is the body of a successful response.
type success struct {
	Revision uint64            `json:"revision"`
	Value    json.RawMessage   `json:"value"`
	Modified uint64            `json:"modified"`
	Results  []json.RawMessage `json:"results"`
}

func done(request history.Request, status int, body []byte) (history.Kind, history.Answer) {
	var got success
	if err := json.Unmarshal(body, &got); err != nil || got.Revision == 0 || request.Function == history.Transact && len(got.Results) != len(request.Then) {
		return unknown(request), history.Answer{Code: history.Unexpected, Detail: unexpected(status, body).Error()}
	}
	answer := history.Answer{Revision: got.Revision, Results: got.Results}
	if request.Function != history.Get {
		return history.OK, answer
	}
	answer.Found, answer.Modified = true, got.Modified
	number, err := numberOf(got.Value)
	if isItem := strings.Contains(request.Item, "/"); isItem && err == nil {
		answer.Value = number
	} else {
		answer.Whole = got.Value
	}
	return history.OK, answer
}

// problem is the body of an error response.
type problem struct {
	Code     string `json:"code"`
	Detail   string `json:"detail"`
	Revision uint64 `json:"revision"`
	// Write is the ID of a write whose outcome is unknown.
	Write string `json:"write"`
}

func failed(request history.Request, status int, body []byte) (history.Kind, history.Answer) {
	var got problem
	if err := json.Unmarshal(body, &got); err != nil || !slices.Contains(definiteCodes, got.Code) {
		return unknown(request), history.Answer{Code: cmp.Or(got.Code, history.Unexpected), WriteID: got.Write, Detail: unexpected(status, body).Error()}
	}
	answer := history.Answer{Revision: got.Revision, Code: got.Code, Detail: got.Detail}
	if request.Function == history.Get && got.Code == history.NotFound {
		return history.OK, answer
	}
	return history.Fail, answer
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
