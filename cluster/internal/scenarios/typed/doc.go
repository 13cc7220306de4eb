// Package typed tests Go values in the tree: Put, Ref, Map, Setting, views and indexes.
package typed
