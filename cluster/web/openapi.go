package web

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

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

// openAPI serves the OpenAPI description.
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
	doc := operationDocs[method+" "+path]
	if strings.HasPrefix(path, api.StateRoot) {
		doc = operationDocs[method+" "+itemRoute]
		doc.id, doc.summary = strings.Replace(doc.id, "Item", "TopLevelItem", 1), "Like "+doc.id+", for a child of the root"
	}
	operation := openAPIOperation{
		ID:          doc.id,
		Summary:     doc.summary,
		Description: strings.TrimSpace(doc.note + " " + audienceDocs[e.who]),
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
			p := parameterDocs[in][name]
			required := in == "path" || name == "path" && (path == itemRoute || path == api.LockRoot)
			operation.Parameters = append(operation.Parameters, openAPIParameter{Name: name, In: in, Description: p.text, Required: required, Schema: p.schema})
		}
	}
	if _, name, ok := strings.Cut(path, "{"); ok {
		add("path", strings.TrimSuffix(name, "}"))
	}
	add("query", slices.Concat(e.takes, []string{"timeout"})...)
	add("header", doc.headers...)
	if e.writes(method) {
		add("query", api.RetryParameter)
		add("header", api.KeyHeader)
	}
	return operation
}
