package openapi

import (
	_ "embed"
	"encoding/json"
)

// commentsJSON maps "Type" and "Type.field" to the comments of package api, in the terms of JSON.
// TestDescriptionHasTheCommentsOfTheWireTypes in package web generates it, so that no program needs a Go parser.
//
//go:embed comments.json
var commentsJSON []byte

// AddComments describes the wire types in s and their fields.
func (s Schemas) AddComments() {
	var comments map[string]string
	_ = json.Unmarshal(commentsJSON, &comments) // the test has checked the file
	for name, object := range s {
		if comments[name] == "" {
			continue
		}
		object.Description = comments[name]
		for field, shared := range object.Properties {
			comment := comments[name+"."+field]
			if comment != "" {
				own := *shared
				own.Description = comment
				object.Properties[field] = &own
			}
		}
	}
}
