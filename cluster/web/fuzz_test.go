package web_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

// codes lists, by status, the error codes that a healthy node may return.
var codes = map[int][]string{
	400: {"invalid"}, 404: {"not_found", "invalid"}, 405: {"invalid"}, 409: {"exists", "wrong_kind"}, 412: {"conflict"},
	413: {"too_large"}, 503: {"closed"},
}

// FuzzRequest checks that an arbitrary request gets a documented response, and that a rejected request
// changes nothing.
func FuzzRequest(f *testing.F) {
	seeds := slices.Concat(reads, writes, conditions, rejections, lists, decisions, malformedTransactions)
	for _, form := range operationForms {
		seeds = append(seeds, transaction(form.name, `{"then":[`+form.operation+`]}`))
	}
	for _, form := range conditionForms {
		seeds = append(seeds, transaction(form.name, `{"if":[`+form.holds+","+form.fails+`],"then":[],"else":[{"add":"n","value":1}]}`))
	}
	for _, e := range seeds {
		method, rest, _ := strings.Cut(e.request, " ")
		target, body, _ := strings.Cut(rest, " ")
		if len(e.request) < 1000 {
			f.Add(method, target, body, e.header.Get("If-Match"), "application/json")
		}
	}
	f.Fuzz(func(t *testing.T, method, target, body, ifMatch, contentType string) {
		parsed, err := url.ParseRequestURI(target)
		if err != nil {
			return // a server would not call the handler
		}
		// Simulate a disconnected client, so that no request blocks.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		request := httptest.NewRequestWithContext(ctx, "GET", "/", strings.NewReader(body))
		request.Method, request.URL = method, parsed
		request.Header = http.Header{"Content-Type": {contentType}}
		if ifMatch != "" { // an empty header is rejected early, which would hide later code
			request.Header.Set("If-Match", ifMatch)
		}
		if parsed.Path == "/v1/watch" {
			request.Header.Set("Last-Event-ID", ifMatch)
		}
		node := populated(t)
		before := node.Status()
		recorder := httptest.NewRecorder()
		web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(recorder, request)
		if recorder.Code < 400 {
			if parsed.EscapedPath() == "/v1/transaction" {
				checkResults(t, body, recorder.Body.String())
			}
			return
		}
		var problem problem
		if err := json.Unmarshal(recorder.Body.Bytes(), &problem); err != nil || !slices.Contains(codes[recorder.Code], problem.Code) {
			t.Errorf("status %d, %v: %s", recorder.Code, err, recorder.Body)
		}
		if after := node.Status(); after != before {
			t.Errorf("rejected with %s, and yet %+v became %+v", problem.Code, before, after)
		}
	})
}

// checkResults checks that there is one result per operation of the applied branch. It counts them with
// an independent JSON parser.
func checkResults(t *testing.T, body, text string) {
	t.Helper()
	var asked struct{ Then, Else []json.RawMessage }
	if err := json.Unmarshal([]byte(body), &asked); err != nil {
		t.Fatalf("%q was made, and is no JSON: %v", body, err)
	}
	made := decode[struct {
		Revision uint64
		Else     bool
		Results  []json.RawMessage
	}](t, text)
	branch := asked.Then
	if made.Else {
		branch = asked.Else
	}
	if made.Results == nil || len(made.Results) != len(branch) || made.Else && asked.Else == nil {
		t.Errorf("%q is answered with %s", body, text)
	}
}
