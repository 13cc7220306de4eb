package web

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
)

func (h *handler) openAPI(_ context.Context, c *call) error {
	return respond(c.w, http.StatusOK, h.description())
}

// routes returns all resources by their URL templates.
func routes() map[string]resource {
	all := maps.Clone(resources)
	all[api.StateRoot+"/{path}"], all[api.MembersRoot+"/{id}"] = items, oneMember
	return all
}

func describeAPI() openapi.Document {
	document := openapi.Document{
		OpenAPI: "3.1.0",
		Info:    map[string]string{"title": "gstate", "version": "1", "description": openapi.Introduction},
		// The URL is relative to the description's own, so it is also right below a prefix.
		Servers: []map[string]string{{"url": ".."}},
		Paths:   map[string]map[string]openapi.Operation{},
		Components: openapi.Components{
			Schemas:         namedSchemas(),
			SecuritySchemes: map[string]map[string]string{"token": {"type": "http", "scheme": "bearer"}, "certificate": {"type": "mutualTLS"}},
		},
	}
	for path, methods := range routes() {
		document.Paths[path] = map[string]openapi.Operation{}
		for method, endpoint := range methods {
			// HEAD is left implicit, as in most descriptions.
			document.Paths[path][strings.ToLower(method)] = describeOperation(method, path, endpoint)
		}
	}
	return document
}

func describeOperation(method, path string, e endpoint) openapi.Operation {
	doc := e.doc
	if strings.HasPrefix(path, api.StateRoot) {
		doc.ID, doc.Summary = strings.Replace(doc.ID, "Item", "TopLevelItem", 1), "Like "+doc.ID+", for a child of the root"
	}
	operation := openapi.Operation{
		ID:          doc.ID,
		Summary:     doc.Summary,
		Description: strings.TrimSpace(doc.Note + " Permission: " + e.permission(method) + "."),
		Responses: map[string]openapi.Body{
			strconv.Itoa(cmp.Or(doc.Status, http.StatusOK)): {Description: "Success.", Content: doc.Response},
			"default": {Description: "An error. Branch on its code.", Content: map[string]openapi.Media{api.ProblemType: {Schema: openapi.Ref("Problem")}}},
		},
		Security: []map[string][]string{},
	}
	if e.tagged {
		operation.Responses[strconv.Itoa(http.StatusNotModified)] = openapi.Body{Description: "If-None-Match matches the item's ETag."}
	}
	if e.who != anybody {
		// The empty requirement stands for a node that authenticates nobody.
		operation.Security = []map[string][]string{{"token": {}}, {"certificate": {}}, {}}
	}
	if doc.Request != nil {
		operation.RequestBody = &openapi.Body{Required: true, Content: doc.Request}
	}
	add := func(in string, names ...string) {
		for _, name := range names {
			p := cmp.Or(e.own[name], openapi.ParameterDocs[in][name])
			required := in == "path" || name == "path" && doc.NeedsPath
			operation.Parameters = append(operation.Parameters, openapi.Parameter{Name: name, In: in, Description: p.Text, Required: required, Schema: p.Schema})
		}
	}
	if _, name, ok := strings.Cut(path, "{"); ok {
		add("path", strings.TrimSuffix(name, "}"))
	}
	add("query", e.parameters()...)
	add("header", doc.Headers...)
	if e.writes(method) {
		operation.Parameters = append(operation.Parameters, openapi.KeyParameters(doc.Repeat)...)
	}
	return operation
}

// namedSchemas returns the schemas that operations refer to by name.
func namedSchemas() openapi.Schemas {
	// The handler parses these two in on-leave, only for package fsm to reject them with its own message.
	onLeave := maps.Clone(requestparse.OnLeaveForms)
	delete(onLeave, "keep-while")
	delete(onLeave, "ephemeral")
	all := openapi.Schemas{
		"Value": {Description: `Any JSON value. Bytes are {"_": "$bytes", "base64": "..."}, and a link is {"_": "$ref", "path": "users.anna"}.`},
		"Query": {Description: "A shape with optional filters, order and limit, as described in docs/queries-and-watches.md."},
		"Path":  {Description: "Dotted text, or an array of literal keys.", OneOf: []*openapi.Schema{openapi.String, openapi.ArrayOf(openapi.String)}},

		"Condition":        openapi.ClauseSchema(requestparse.ConditionForms),
		"Operation":        openapi.ClauseSchema(requestparse.OperationForms),
		"OnLeaveOperation": openapi.ClauseSchema(onLeave),
		"Transaction":      openapi.RequestObject(openapi.Schemas{"if": openapi.ArrayOf(openapi.Ref("Condition")), "then": openapi.ArrayOf(openapi.Ref("Operation")), "else": openapi.ArrayOf(openapi.Ref("Operation"))}),
	}
	for _, response := range []any{
		api.Item{}, api.WriteResult{}, api.TransactionResult{}, api.QueryResult{}, api.Listing{}, api.Sizes{}, api.Load{}, api.Status{}, api.Members{},
		api.Survey{}, api.Quotas{}, api.Settings{}, api.Problem{}, api.Event{}, api.Mark{}, api.RestoreProgress{},
		api.History{}, api.Audit{}, api.Compaction{}, api.Revert{}, api.Mirrors{}, api.Lock{}, api.Recipes{},
		api.Tasks{}, api.Intervention{}, api.TaskPut{}, api.TaskTaken{}, api.Batch{}, api.BatchResults{},
	} {
		all.Of(reflect.TypeOf(response))
	}
	// The handler writes these without the wire types, and omits fields that a request did not ask for.
	all["Entry"].Required = []string{"key", "created", "modified", "version"}
	all["Listing"].Required = []string{"revision", "exists", "offset", "children"}
	all["Event"].Required = []string{"revision"}
	all["Event"].Properties["patch"] = &openapi.Schema{Type: "array", Items: openapi.Ref("PatchOperation"), Description: "A JSON Patch against the previous result."}
	all["PatchOperation"] = &openapi.Schema{
		Type: "object", Required: []string{"op", "path"},
		Properties: openapi.Schemas{"op": {Type: "string", Enum: []string{"add", "remove", "replace"}}, "path": openapi.String, "value": openapi.Ref("Value")},
	}
	all["SearchResult"] = &openapi.Schema{
		Type: "object", Required: []string{"revision", "found", "complete"},
		Properties: openapi.Schemas{"revision": openapi.Integer, "found": openapi.ArrayOf(openapi.Ref("Entry")), "complete": openapi.Boolean},
	}
	all["Health"] = &openapi.Schema{Type: "object", Properties: openapi.Schemas{"status": openapi.String}, Required: []string{"status"}}
	all["Batch"].Additional, all["BatchCall"].Additional = false, false
	all["SettingsChange"] = openapi.RequestObject(all["Settings"].Properties)

	codes := []string{string(mappingOf(nil).code)}
	for _, mapping := range errorMappings {
		codes = append(codes, string(mapping.code))
	}
	slices.Sort(codes)
	all["ErrorCode"] = &openapi.Schema{Type: "string", Enum: slices.Compact(codes), Description: "A later release may add codes."}
	all["Problem"].Properties["code"] = openapi.Ref("ErrorCode")
	all.AddComments()
	return all
}

// permission says what the caller of an endpoint needs.
func (e endpoint) permission(method string) string {
	switch {
	case e.doc.Permission != "":
		return e.doc.Permission
	case e.who == anybody:
		return "none"
	case e.who != callers:
		return requiredRights[e.who].String() + " on the root"
	case e.writes(method):
		return "write on the path"
	}
	return "read on the path"
}
