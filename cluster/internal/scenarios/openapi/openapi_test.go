package openapi

import (
	"cmp"
	"context"
	"maps"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
)

// description checks exchanges against the OpenAPI description that a handler serves.
type description struct {
	t        *testing.T
	handler  http.Handler
	compiler *jsonschema.Compiler
	// untried holds the routes that have not had a successful request yet.
	untried map[string]bool
	// header is added to each request.
	header http.Header
}

// with returns a description whose requests have the given header.
func (d description) with(name, value string) *description {
	d.header = http.Header{name: {value}}
	return &d
}

func readDescription(t *testing.T, handler http.Handler) *description {
	document, err := jsonschema.UnmarshalJSON(perform(t, handler, "GET /v1/openapi.json").Body)
	if err != nil {
		t.Fatal(err)
	}
	d := &description{t: t, handler: handler, compiler: jsonschema.NewCompiler(), untried: map[string]bool{}}
	for path, methods := range document.(map[string]any)["paths"].(map[string]any) {
		for method := range methods.(map[string]any) {
			d.untried[strings.ToUpper(method)+" "+path] = true
		}
	}
	// A field of a response that the description lacks must fail the test.
	for _, schema := range document.(map[string]any)["components"].(map[string]any)["schemas"].(map[string]any) {
		if object := schema.(map[string]any); object["properties"] != nil {
			object["additionalProperties"] = false
		}
	}
	if err := d.compiler.AddResource("urn:openapi", document); err != nil {
		t.Fatal(err)
	}
	return d
}

// validate checks a JSON text against the schema at a location in the description.
func (d *description) validate(text string, location ...string) error {
	pointer := "urn:openapi#"
	for _, key := range location {
		pointer += "/" + url.PathEscape(strings.ReplaceAll(key, "/", "~1"))
	}
	schema, err := d.compiler.Compile(pointer)
	if err != nil || text == "" {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

// send performs a request, checks it and its response, and returns the response's body.
func (d *description) send(status int, method, target, body string) string {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), 3*time.Second) // ends a watch
	defer cancel()
	request, response := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body)), httptest.NewRecorder()
	maps.Copy(request.Header, d.header)
	d.handler.ServeHTTP(response, request)
	if response.Code != status {
		d.t.Fatalf("%s %s: status %d, want %d: %s", method, target, response.Code, status, response.Body)
	}

	path := request.URL.Path
	if strings.HasPrefix(path, "/v1/state/") {
		path = "/v1/state/{path}"
	} else if strings.HasPrefix(path, "/v1/members/") {
		path = "/v1/members/{id}"
	}
	operation := []string{"paths", path, strings.ToLower(method)}
	if body != "" && path != "/v1/restore" {
		err := d.validate(body, append(operation, "requestBody", "content", cmp.Or(d.header.Get("Content-Type"), "application/json"), "schema")...)
		if valid := status != http.StatusBadRequest; valid != (err == nil) {
			d.t.Errorf("%s %s %s has status %d, but validating it gives: %v", method, target, body, status, err)
		}
	}

	if status == http.StatusNotModified {
		if err := d.validate("", append(operation, "responses", "304")...); err != nil {
			d.t.Errorf("response to %s %s: %v", method, target, err)
		}
		return ""
	}
	outcome := "default"
	if status < 300 {
		outcome = strconv.Itoa(status)
		delete(d.untried, method+" "+path)
	}
	mediaType, _, _ := mime.ParseMediaType(response.Header().Get("Content-Type"))
	location, text := append(operation, "responses", outcome, "content", mediaType), ""
	if strings.HasSuffix(mediaType, "json") {
		location, text = append(location, "schema"), response.Body.String()
	}
	if err := d.validate(text, location...); err != nil {
		d.t.Errorf("response to %s %s: %v\n%s", method, target, err, text)
	}
	return response.Body.String()
}

func (d *description) watch(parameters string) {
	d.t.Helper()
	kinds := map[string]string{"": "Event", "synced": "Mark", "progress": "Mark", "error": "Problem"}
	name, events := "", 0
	for line := range strings.SplitSeq(d.send(200, "GET", "/v1/watch?"+parameters, ""), "\n") {
		if rest, ok := strings.CutPrefix(line, "event: "); ok {
			name = rest
		} else if data, ok := strings.CutPrefix(line, "data: "); ok {
			if err := d.validate(data, "components", "schemas", kinds[name]); err != nil {
				d.t.Errorf("watch with %s: %v\n%s", parameters, err, data)
			}
			name, events = "", events+1
		}
	}
	if events < 2 {
		d.t.Errorf("watch with %s: only %d events", parameters, events)
	}
}

func TestOpenAPIDescribesTheRealResponses(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		d := readDescription(t, web.Handler(c.Node(c.Leader()), web.Config{Authorize: policy.Everyone, Batches: true}))
		d.send(201, "POST", "/v1/state/users/anna", `{"age": 41, "bio": "`+strings.Repeat("x", 300)+`", "tags": ["a"], "none": null}`)
		d.send(409, "POST", "/v1/state/users/anna", `1`)
		d.send(200, "PUT", "/v1/state/users/bert?ttl=1s", `{"key": {"_": "$bytes", "base64": "AA=="}}`)
		d.send(200, "PATCH", "/v1/state/users/anna?ttl=1h", `{"age": 42.5}`)
		d.send(200, "DELETE", "/v1/state/users/anna/none", "")
		d.with("Content-Type", "application/merge-patch+json").send(200, "PATCH", "/v1/state/users/anna", `{"none": null}`)
		d.with("If-None-Match", "*").send(304, "GET", "/v1/state/users/anna", "")
		d.with("If-Match", `"1"`).send(412, "GET", "/v1/state/users/anna", "")
		d.send(200, "POST", "/v1/transaction", `{
			"if": [{"exists": "users"}, {"unmodified": ["users", "anna"], "since": 4}, {"matches": {"age": 1}, "path": "users.anna", "result": {"age": 42.5}}],
			"then": [{"add": "n", "value": 1}, {"union": "s", "values": [1]}, {"create": "jobs", "value": 1}, {"expire": "", "ttl": "1h"},
				{"keep-while": "n", "keeper": "users"}, {"on-leave": "s", "make": [{"delete": "n"}]}],
			"else": []}`)
		d.send(200, "POST", "/v1/batch", `{"calls": [{"method": "GET", "url": "/v1/state/n"}, {"method": "PUT", "url": "/v1/state/n", "body": "7", "if_match": "1"}]}`)
		d.send(200, "POST", "/v1/batch", `{"calls": [{"method": "PUT", "url": "/v1/state/n", "body": "{"}], "idempotency_key": "k", "retry_since": 0, "skip": []}`)
		d.send(400, "POST", "/v1/batch", `{"calls": [{"method": "PUT", "url": "/v1/state/n", "body": 7}]}`)
		d.send(412, "POST", "/v1/transaction", `{"if": [{"equals": "n", "value": 7}]}`)
		for _, invalid := range []string{`{"add": "n"}`, `{"remove": "n", "value": 1}`, `{"remove": "n", "delete": "n"}`, `{"remove": 1}`, `{"expire": "n", "ttl": 1}`} {
			d.send(400, "POST", "/v1/transaction", `{"then": [`+invalid+`]}`)
		}
		d.send(200, "POST", "/v1/query", `{"path": "users", "query": {"_": {"age": 1}}}`)
		for _, kind := range []string{`"keep-while": "n", "keeper": "s"`, `"ephemeral": "n", "ttl": "1h"`, `"delete-when-empty": "n"`} {
			d.send(400, "POST", "/v1/transaction", `{"then": [{"on-leave": "s", "make": [{`+kind+`}]}]}`)
		}
		d.send(201, "POST", "/v1/item?path=deep.er", `1`)
		d.send(200, "PUT", "/v1/item?path=deep.er", `2`)
		d.send(200, "PATCH", "/v1/item?path=deep.er", `3`)
		d.send(200, "GET", "/v1/state/deep/er", "")
		d.send(200, "GET", "/v1/item?path=deep.er", "")
		d.send(200, "DELETE", "/v1/item?path=deep.er", "")
		for target, status := range map[string]int{"/v1/item": 400, "/v1/item?path=deep%2Fer": 400, "/v1/item?path=%22deep%2Fer%22": 404} {
			d.send(status, "DELETE", target, "")
		}
		lock := strings.Trim(d.send(200, "POST", "/v1/lock/acquire", `{"path": "lock", "ttl": "1m", "wait": "1s", "value": 1}`), "{}\n")
		d.send(409, "POST", "/v1/lock/acquire", `{"path": "lock", "ttl": "1m", "wait": "0s"}`)
		d.send(200, "GET", "/v1/lock?path=lock", "")
		d.send(200, "POST", "/v1/transaction", `{"then": [{"declare": "own", "kind": "k", "class": "live", "adopt": true}, {"set": "own.a", "value": 1}]}`)
		d.send(400, "POST", "/v1/transaction", `{"then": [{"consume": "own", "kind": "k", "class": "other"}]}`)
		d.send(200, "GET", "/v1/load", "")
		d.send(200, "GET", "/v1/sizes?depth=2&limit=1", "")
		d.sendRecipeRequests()
		d.send(200, "GET", "/v1/recipes?limit=1", "")
		d.send(200, "GET", "/v1/recipes?path=own.a", "")
		d.send(200, "POST", "/v1/lock/refresh", `{"ttl": "1m", `+lock+`}`)
		d.send(200, "POST", "/v1/lock/release", `{`+lock+`}`)
		d.send(200, "POST", "/v1/query", `{"path": "nothing"}`)
		d.send(200, "PUT", "/v1/quotas", `{"path": "users", "items": 1000}`)
		d.send(400, "PUT", "/v1/quotas", `{"items": 1000}`)
		d.send(200, "PUT", "/v1/quotas", `{"pattern": "*", "items": 100000}`)
		d.send(400, "PUT", "/v1/quotas", `{"path": "users", "pattern": "users.*"}`)
		d.send(200, "PUT", "/v1/settings", `{"watches": 200}`)
		d.send(200, "PUT", "/v1/settings", `{"leader_zones": "west,east"}`)
		d.send(400, "PUT", "/v1/settings", `{"watchers": 200}`)
		d.send(404, "GET", "/v1/state/nothing", "")
		for _, target := range []string{
			"/v1/state/users/anna?children=true", "/v1/state/", "/v1/children?depth=3", "/v1/children?path=nothing", "/v1/search?text=a",
			"/v1/search?text=nothing", "/v1/status", "/v1/survey", "/v1/mirrors", "/v1/members", "/v1/quotas", "/v1/settings", "/v1/openapi.json",
			"/v1/history?path=users&limit=2", "/v1/history?path=nothing", "/v1/audit?since=1h", "/v1/state/users?rev=1", "/metrics", "/healthz", "/readyz",
			"/healthz/node", "/readyz/node",
		} {
			d.send(200, "GET", target, "")
		}
		for _, parameters := range []string{"changes=true", "delta=true", "only-changes=true", "only-children=true", "only-revisions=true"} {
			d.watch("path=users&since=1&every=true&progress=1s&" + parameters)
		}
		d.send(200, "POST", "/v1/history/revert?path=users&rev=2&dry-run=true&temporary=skip", "")
		d.send(200, "PUT", "/v1/state/original", `1`)
		d.send(200, "POST", "/v1/copy", `{"from": "original", "to": "copied"}`)
		d.send(200, "POST", "/v1/move", `{"from": "copied", "to": ["moved"]}`)
		d.send(400, "POST", "/v1/move", `{"from": "moved"}`)
		d.send(200, "POST", "/v1/history/compact", `{"revision": 2}`)
		d.send(400, "POST", "/v1/history/compact", `{}`)
		d.send(410, "GET", "/v1/state/users?rev=1", "")
		d.send(200, "POST", "/v1/restore", d.send(200, "GET", "/v1/backup", ""))
		events := d.with("Accept", "text/event-stream").send(200, "POST", "/v1/restore?progress=1h", d.send(200, "GET", "/v1/backup", ""))
		frames := strings.Split(events, "data: ")
		if len(frames) != 3 {
			t.Fatalf("want a progress event and a result, got %q", events)
		}
		for i, name := range []string{"RestoreProgress", "WriteResult"} {
			if err := d.validate(frames[i+1], "components", "schemas", name); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}

		for _, id := range c.Followers() {
			c.SlowDisk(id, 50*time.Millisecond)
		}
		unknown := decode[api.Problem](t, d.send(504, "PUT", "/v1/state/late?timeout=10ms", `1`))
		c.Advance(time.Second)
		d.send(200, "POST", "/v1/outcome", `{"write": "`+unknown.Write+`"}`)

		follower := c.Followers()[0]
		d.send(200, "PATCH", "/v1/members/"+follower, `{"voter": true}`)
		d.send(200, "POST", "/v1/members", `{"id": "absent", "address": "absent:7000"}`)
		d.send(200, "GET", "/v1/survey?timeout=1s", "")
		d.send(200, "DELETE", "/v1/members/absent", "")

		if len(d.untried) > 0 {
			t.Errorf("this test lacks a successful request for %q", slices.Sorted(maps.Keys(d.untried)))
		}
	})
}
