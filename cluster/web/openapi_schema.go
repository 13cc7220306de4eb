package web

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
)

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
	Additional  *bool     `json:"additionalProperties,omitempty"`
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
	return &schema{Type: "object", Properties: properties, Required: required, Additional: new(false)}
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
		api.Item{}, api.WriteResult{}, api.TransactionResult{}, api.QueryResult{}, api.Listing{}, api.Status{}, api.Members{},
		api.Survey{}, api.Quotas{}, api.Settings{}, api.Problem{}, api.Event{}, api.Mark{}, api.RestoreProgress{},
		api.History{}, api.Compaction{}, api.Revert{}, api.Mirrors{}, api.Lock{},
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
	all["SettingsChange"] = requestObject(all["Settings"].Properties)

	codes := []string{string(mappingOf(nil).code)}
	for _, mapping := range errorMappings {
		codes = append(codes, string(mapping.code))
	}
	slices.Sort(codes)
	all["ErrorCode"] = &schema{Type: "string", Enum: slices.Compact(codes), Description: "A later release may add codes."}
	all["Problem"].Properties["code"] = ref("ErrorCode")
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
}

// clauseSchema returns a schema with one alternative for each kind of clause.
func clauseSchema[T any](known forms[T]) *schema {
	var clause schema
	for _, kind := range slices.Sorted(maps.Keys(known)) {
		form, alternative := known[kind], requestObject(schemas{})
		for _, name := range []string{kind, form.required, form.optional} {
			if name == "" {
				continue
			}
			alternative.Properties[name] = cmp.Or(clauseFields[name], ref("Path"))
			if name != form.optional {
				alternative.Required = append(alternative.Required, name)
			}
		}
		clause.OneOf = append(clause.OneOf, alternative)
	}
	return &clause
}
