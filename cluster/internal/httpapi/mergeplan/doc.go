// Package mergeplan plans the writes that depend on the stored state: a JSON merge patch, and a PUT that does not say whether
// it merges. A plan has operations, and the conditions under which they have the effect of the request.
package mergeplan
