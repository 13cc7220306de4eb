package openapi

// The OpenAPI description is generated from the tables that route and parse requests, and from the
// wire types, so that it lists exactly what the handler accepts.

// Document is an OpenAPI description.
type Document struct {
	OpenAPI    string                          `json:"openapi"`
	Info       map[string]string               `json:"info"`
	Servers    []map[string]string             `json:"servers"`
	Paths      map[string]map[string]Operation `json:"paths"`
	Components Components                      `json:"components"`
}

// Components has the parts of a description that others refer to by name.
type Components struct {
	Schemas         Schemas                      `json:"schemas"`
	SecuritySchemes map[string]map[string]string `json:"securitySchemes"`
}

// Operation describes one method of a path.
type Operation struct {
	ID          string                `json:"operationId"`
	Summary     string                `json:"summary"`
	Description string                `json:"description"`
	Parameters  []Parameter           `json:"parameters"`
	RequestBody *Body                 `json:"requestBody,omitempty"`
	Responses   map[string]Body       `json:"responses"`
	Security    []map[string][]string `json:"security"`
}

// Parameter describes a parameter in the path, the query or the header.
type Parameter struct {
	Name        string  `json:"name"`
	In          string  `json:"in"`
	Description string  `json:"description"`
	Required    bool    `json:"required,omitempty"`
	Schema      *Schema `json:"schema"`
}

// Body describes a request body or a response.
type Body struct {
	Description string           `json:"description,omitempty"`
	Required    bool             `json:"required,omitempty"`
	Content     map[string]Media `json:"content,omitempty"`
}

// Media describes a body of one media type.
type Media struct {
	Schema *Schema `json:"schema,omitempty"`
}
