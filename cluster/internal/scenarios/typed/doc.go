// Package typed tests Go values in the tree: Put, Ref, Map, Setting, views, indexes and the typed
// handles of package recipe.
package typed
