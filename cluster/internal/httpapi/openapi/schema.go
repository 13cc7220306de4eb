package openapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"
)

// Schema is the subset of JSON Schema that the OpenAPI description uses. The zero value allows any
// JSON value.
type Schema struct {
	Ref         string    `json:"$ref,omitempty"`
	Type        string    `json:"type,omitempty"`
	Format      string    `json:"format,omitempty"`
	Description string    `json:"description,omitempty"`
	Enum        []string  `json:"enum,omitempty"`
	Items       *Schema   `json:"items,omitempty"`
	Properties  Schemas   `json:"properties,omitempty"`
	Required    []string  `json:"required,omitempty"`
	Additional  any       `json:"additionalProperties,omitempty"`
	OneOf       []*Schema `json:"oneOf,omitempty"`
	AnyOf       []*Schema `json:"anyOf,omitempty"`
}

// Schemas maps the names of types or fields to their schemas.
type Schemas map[string]*Schema

var (
	String   = &Schema{Type: "string"}
	Boolean  = &Schema{Type: "boolean"}
	Integer  = &Schema{Type: "integer", Format: "int64"}
	Duration = &Schema{Type: "string", Description: "A duration with a unit, such as 30s."}
)

// Ref returns a reference to a named schema.
func Ref(name string) *Schema { return &Schema{Ref: "#/components/schemas/" + name} }

// ArrayOf returns the schema of an array of element.
func ArrayOf(element *Schema) *Schema { return &Schema{Type: "array", Items: element} }

// RequestObject returns the schema of an object in a request, which must not have unknown fields. A
// response may gain fields in a later release, so its schema allows them.
func RequestObject(properties Schemas, required ...string) *Schema {
	return &Schema{Type: "object", Properties: properties, Required: required, Additional: false}
}

// WithOneOf makes the object s require exactly one of the named fields, and returns it.
func (s *Schema) WithOneOf(names ...string) *Schema {
	for _, name := range names {
		s.OneOf = append(s.OneOf, &Schema{Required: []string{name}})
	}
	return s
}

// Of returns the schema of a wire type. It adds structs to s and refers to them by name.
func (s Schemas) Of(t reflect.Type) *Schema {
	switch t {
	case reflect.TypeFor[json.RawMessage]():
		return Ref("Value")
	case reflect.TypeFor[time.Time]():
		return &Schema{Type: "string", Format: "date-time"}
	}
	switch t.Kind() {
	case reflect.String:
		return String
	case reflect.Bool:
		return Boolean
	case reflect.Float64:
		return &Schema{Type: "number", Format: "double"}
	case reflect.Slice:
		return ArrayOf(s.Of(t.Elem()))
	case reflect.Map:
		return &Schema{Type: "object", Additional: s.Of(t.Elem())}
	case reflect.Pointer:
		return s.Of(t.Elem())
	case reflect.Struct:
		if s[t.Name()] == nil {
			s.addStruct(t)
		}
		return Ref(t.Name())
	default:
		return Integer
	}
}

func (s Schemas) addStruct(t reflect.Type) {
	object := &Schema{Type: "object", Properties: Schemas{}}
	s[t.Name()] = object // before its fields, which may refer to it
	for _, field := range reflect.VisibleFields(t) {
		if field.Anonymous {
			continue
		}
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		object.Properties[name] = s.Of(field.Type)
		if !strings.Contains(options, "omit") {
			object.Required = append(object.Required, name)
		}
	}
}
