package web

import "example.com/gstate/tree"

// writeChildren writes the metadata of all children as an array, in key order. The field
// "modified" is the newest revision at or below the child, as If-Match expects it.
func writeChildren(j *jsonWriter, item tree.Item) {
	j.text("[")
	separator := ""
	for key, child := range item.Children() {
		j.text(separator).text(`{"key":`).quoted(key).text(`,"created":`).number(child.Created())
		j.text(`,"modified":`).number(child.Newest()).text(`,"version":`).number(child.Version()).text("}")
		if separator = ","; j.err != nil {
			return
		}
	}
	j.text("]")
}
