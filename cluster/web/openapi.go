package web

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
)

// The OpenAPI description is generated from the tables that route and parse requests, and from the
// wire types, so that it lists exactly what the handler accepts.

type openAPIDocument struct {
	OpenAPI    string                                 `json:"openapi"`
	Info       map[string]string                      `json:"info"`
	Servers    []map[string]string                    `json:"servers"`
	Paths      map[string]map[string]openAPIOperation `json:"paths"`
	Components openAPIComponents                      `json:"components"`
}

type openAPIComponents struct {
	Schemas         schemas                      `json:"schemas"`
	SecuritySchemes map[string]map[string]string `json:"securitySchemes"`
}

type openAPIOperation struct {
	ID          string                 `json:"operationId"`
	Summary     string                 `json:"summary"`
	Description string                 `json:"description"`
	Parameters  []openAPIParameter     `json:"parameters"`
	RequestBody *openAPIBody           `json:"requestBody,omitempty"`
	Responses   map[string]openAPIBody `json:"responses"`
	Security    []map[string][]string  `json:"security"`
}

type openAPIParameter struct {
	Name        string  `json:"name"`
	In          string  `json:"in"`
	Description string  `json:"description"`
	Required    bool    `json:"required,omitempty"`
	Schema      *schema `json:"schema"`
}

// openAPIBody describes a request body or a response.
type openAPIBody struct {
	Description string                  `json:"description,omitempty"`
	Required    bool                    `json:"required,omitempty"`
	Content     map[string]openAPIMedia `json:"content,omitempty"`
}

type openAPIMedia struct {
	Schema *schema `json:"schema,omitempty"`
}

func (h *handler) openAPI(_ context.Context, c *call) error {
	return respond(c.w, http.StatusOK, h.description())
}

// routes returns all resources by their URL templates.
func routes() map[string]resource {
	all := maps.Clone(resources)
	all[api.StateRoot+"/{path}"], all[api.MembersRoot+"/{id}"] = items, oneMember
	return all
}

func describeAPI() openAPIDocument {
	document := openAPIDocument{
		OpenAPI: "3.1.0",
		Info:    map[string]string{"title": "gstate", "version": "1", "description": apiDescription},
		// The URL is relative to the description's own, so it is also right below a prefix.
		Servers: []map[string]string{{"url": ".."}},
		Paths:   map[string]map[string]openAPIOperation{},
		Components: openAPIComponents{
			Schemas:         namedSchemas(),
			SecuritySchemes: map[string]map[string]string{"token": {"type": "http", "scheme": "bearer"}, "certificate": {"type": "mutualTLS"}},
		},
	}
	for path, methods := range routes() {
		document.Paths[path] = map[string]openAPIOperation{}
		for method, endpoint := range methods {
			// HEAD is left implicit, as in most descriptions.
			document.Paths[path][strings.ToLower(method)] = describeOperation(method, path, endpoint)
		}
	}
	return document
}

func describeOperation(method, path string, e endpoint) openAPIOperation {
	doc := e.doc
	if strings.HasPrefix(path, api.StateRoot) {
		doc.id, doc.summary = strings.Replace(doc.id, "Item", "TopLevelItem", 1), "Like "+doc.id+", for a child of the root"
	}
	operation := openAPIOperation{
		ID:          doc.id,
		Summary:     doc.summary,
		Description: strings.TrimSpace(doc.note + " Permission: " + e.permission(method) + "."),
		Responses: map[string]openAPIBody{
			strconv.Itoa(cmp.Or(doc.status, http.StatusOK)): {Description: "Success.", Content: doc.response},
			"default": {Description: "An error. Branch on its code.", Content: map[string]openAPIMedia{api.ProblemType: {ref("Problem")}}},
		},
		Security: []map[string][]string{},
	}
	if e.tagged {
		operation.Responses[strconv.Itoa(http.StatusNotModified)] = openAPIBody{Description: "If-None-Match matches the item's ETag."}
	}
	if e.who != anybody {
		// The empty requirement stands for a node that authenticates nobody.
		operation.Security = []map[string][]string{{"token": {}}, {"certificate": {}}, {}}
	}
	if doc.request != nil {
		operation.RequestBody = &openAPIBody{Required: true, Content: doc.request}
	}
	add := func(in string, names ...string) {
		for _, name := range names {
			p := cmp.Or(e.own[name], parameterDocs[in][name])
			required := in == "path" || name == "path" && doc.needsPath
			operation.Parameters = append(operation.Parameters, openAPIParameter{Name: name, In: in, Description: p.text, Required: required, Schema: p.schema})
		}
	}
	if _, name, ok := strings.Cut(path, "{"); ok {
		add("path", strings.TrimSuffix(name, "}"))
	}
	add("query", e.parameters()...)
	add("header", doc.headers...)
	if e.writes(method) {
		operation.Parameters = append(operation.Parameters, keyParameters(doc.repeat)...)
	}
	return operation
}

// schema is the subset of JSON Schema that the OpenAPI description uses. The zero value allows any
// JSON value.
type schema struct {
	Ref         string    `json:"$ref,omitempty"`
	Type        string    `json:"type,omitempty"`
	Format      string    `json:"format,omitempty"`
	Description string    `json:"description,omitempty"`
	Enum        []string  `json:"enum,omitempty"`
	Items       *schema   `json:"items,omitempty"`
	Properties  schemas   `json:"properties,omitempty"`
	Required    []string  `json:"required,omitempty"`
	Additional  any       `json:"additionalProperties,omitempty"`
	OneOf       []*schema `json:"oneOf,omitempty"`
	AnyOf       []*schema `json:"anyOf,omitempty"`
}

// schemas maps the names of types or fields to their schemas.
type schemas map[string]*schema

var (
	stringSchema   = &schema{Type: "string"}
	booleanSchema  = &schema{Type: "boolean"}
	integerSchema  = &schema{Type: "integer", Format: "int64"}
	durationSchema = &schema{Type: "string", Description: "A duration with a unit, such as 30s."}
)

func ref(name string) *schema { return &schema{Ref: "#/components/schemas/" + name} }

func arrayOf(element *schema) *schema { return &schema{Type: "array", Items: element} }

// requestObject returns the schema of an object in a request, which must not have unknown fields. A
// response may gain fields in a later release, so its schema allows them.
func requestObject(properties schemas, required ...string) *schema {
	return &schema{Type: "object", Properties: properties, Required: required, Additional: false}
}

// withOneOf makes the object s require exactly one of the named fields, and returns it.
func (s *schema) withOneOf(names ...string) *schema {
	for _, name := range names {
		s.OneOf = append(s.OneOf, &schema{Required: []string{name}})
	}
	return s
}

// namedSchemas returns the schemas that operations refer to by name.
func namedSchemas() schemas {
	// The handler parses these two in on-leave, only for package fsm to reject them with its own message.
	onLeave := maps.Clone(onLeaveForms)
	delete(onLeave, "keep-while")
	delete(onLeave, "ephemeral")
	all := schemas{
		"Value": {Description: `Any JSON value. Bytes are {"_": "$bytes", "base64": "..."}, and a link is {"_": "$ref", "path": "users.anna"}.`},
		"Query": {Description: "A shape with optional filters, order and limit, as described in docs/queries-and-watches.md."},
		"Path":  {Description: "Dotted text, or an array of literal keys.", OneOf: []*schema{stringSchema, arrayOf(stringSchema)}},

		"Condition":        clauseSchema(conditionForms),
		"Operation":        clauseSchema(operationForms),
		"OnLeaveOperation": clauseSchema(onLeave),
		"Transaction":      requestObject(schemas{"if": arrayOf(ref("Condition")), "then": arrayOf(ref("Operation")), "else": arrayOf(ref("Operation"))}),
	}
	for _, response := range []any{
		api.Item{}, api.WriteResult{}, api.TransactionResult{}, api.QueryResult{}, api.Listing{}, api.Sizes{}, api.Load{}, api.Status{}, api.Members{},
		api.Survey{}, api.Quotas{}, api.Settings{}, api.Problem{}, api.Event{}, api.Mark{}, api.RestoreProgress{},
		api.History{}, api.Audit{}, api.Compaction{}, api.Revert{}, api.Mirrors{}, api.Lock{}, api.Recipes{},
		api.Tasks{}, api.Intervention{}, api.TaskPut{}, api.TaskTaken{}, api.Batch{}, api.BatchResults{},
	} {
		all.of(reflect.TypeOf(response))
	}
	// The handler writes these without the wire types, and omits fields that a request did not ask for.
	all["Entry"].Required = []string{"key", "created", "modified", "version"}
	all["Listing"].Required = []string{"revision", "exists", "offset", "children"}
	all["Event"].Required = []string{"revision"}
	all["Event"].Properties["patch"] = &schema{Type: "array", Items: ref("PatchOperation"), Description: "A JSON Patch against the previous result."}
	all["PatchOperation"] = &schema{
		Type: "object", Required: []string{"op", "path"},
		Properties: schemas{"op": {Type: "string", Enum: []string{"add", "remove", "replace"}}, "path": stringSchema, "value": ref("Value")},
	}
	all["SearchResult"] = &schema{
		Type: "object", Required: []string{"revision", "found", "complete"},
		Properties: schemas{"revision": integerSchema, "found": arrayOf(ref("Entry")), "complete": booleanSchema},
	}
	all["Health"] = &schema{Type: "object", Properties: schemas{"status": stringSchema}, Required: []string{"status"}}
	all["Batch"].Additional, all["BatchCall"].Additional = false, false
	all["SettingsChange"] = requestObject(all["Settings"].Properties)

	codes := []string{string(mappingOf(nil).code)}
	for _, mapping := range errorMappings {
		codes = append(codes, string(mapping.code))
	}
	slices.Sort(codes)
	all["ErrorCode"] = &schema{Type: "string", Enum: slices.Compact(codes), Description: "A later release may add codes."}
	all["Problem"].Properties["code"] = ref("ErrorCode")
	all.addComments()
	return all
}

// of returns the schema of a wire type. It adds structs to s and refers to them by name.
func (s schemas) of(t reflect.Type) *schema {
	switch t {
	case reflect.TypeFor[json.RawMessage]():
		return ref("Value")
	case reflect.TypeFor[time.Time]():
		return &schema{Type: "string", Format: "date-time"}
	}
	switch t.Kind() {
	case reflect.String:
		return stringSchema
	case reflect.Bool:
		return booleanSchema
	case reflect.Float64:
		return &schema{Type: "number", Format: "double"}
	case reflect.Slice:
		return arrayOf(s.of(t.Elem()))
	case reflect.Map:
		return &schema{Type: "object", Additional: s.of(t.Elem())}
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.Struct:
		if s[t.Name()] == nil {
			s.addStruct(t)
		}
		return ref(t.Name())
	default:
		return integerSchema
	}
}

func (s schemas) addStruct(t reflect.Type) {
	object := &schema{Type: "object", Properties: schemas{}}
	s[t.Name()] = object // before its fields, which may refer to it
	for _, field := range reflect.VisibleFields(t) {
		if field.Anonymous {
			continue
		}
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		object.Properties[name] = s.of(field.Type)
		if !strings.Contains(options, "omit") {
			object.Required = append(object.Required, name)
		}
	}
}

// clauseFields has the schemas of the fields of conditions and operations. All others hold a path.
var clauseFields = schemas{
	"matches": ref("Query"), "result": ref("Value"), "value": ref("Value"), "values": arrayOf(ref("Value")),
	"index": integerSchema, "since": integerSchema, "token": integerSchema, "ttl": durationSchema, "make": arrayOf(ref("OnLeaveOperation")),
	"kind": {Type: "string", Description: "1 to 64 lowercase letters, digits, dots and hyphens."},
	"class": {
		Type: "string", Enum: classNames,
		Description: "How a revert, a restore, an export and an import treat the items: data, which is the default, live for items that describe " +
			"running processes, progress for a record of work, or sequence for one integer that must never decrease.",
	},
	"adopt": {Type: "boolean", Description: "Accept an undeclared item at the path as the recipe's own. An existing item needs this if a plain write has created it."},
}

// clauseSchema returns a schema with one alternative for each kind of clause.
func clauseSchema[T any](known forms[T]) *schema {
	var clause schema
	for _, kind := range slices.Sorted(maps.Keys(known)) {
		form, alternative := known[kind], requestObject(schemas{})
		for _, name := range append([]string{kind, form.required}, form.optional...) {
			if name == "" {
				continue
			}
			alternative.Properties[name] = cmp.Or(clauseFields[name], ref("Path"))
			if !slices.Contains(form.optional, name) {
				alternative.Required = append(alternative.Required, name)
			}
		}
		clause.OneOf = append(clause.OneOf, alternative)
	}
	return &clause
}
