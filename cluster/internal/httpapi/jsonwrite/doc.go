// Package jsonwrite writes the JSON of responses and events piece by piece, so that a large one is never whole in memory.
package jsonwrite
