// Package openapi has the types, schemas and texts of the HTTP API's OpenAPI description. Package web assembles the
// description from its routes.
package openapi
