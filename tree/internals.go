package tree

// Internals has the functions that only gstate's own packages call, such as those of the journal of an [Edit], the
// binary encoding and the estimates of memory. It has no state. Programs must not use it, because its methods can
// change in any release.
//
// It is exported for gstate's own packages.
var Internals internals

// internals is not exported, so that the documentation omits its methods.
type internals struct{}
