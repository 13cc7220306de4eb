// Package typed tests Go values in the tree: Put, Ref, Map, Setting, views, indexes and the typed
// handles of package recipe.
//
// Each further type argument of a handle takes long to compile, so use an existing one, such as user, where it fits.
package typed
