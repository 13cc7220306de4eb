// Package checker checks the history of a run against gstate's guarantees. Each checker is a pure
// function that returns findings, and never reports a history that a correct cluster can produce.
// jepsen-like/README.md lists the rules.
//
// [Witness], [Revisions] and [Items] rely on revisions: they are dense, each write that changes the
// tree has its own, and a rejection names the revision that it was decided at (for a conflict, the
// revision of the conflicting change). These checkers therefore take about n log n steps, where a
// search for an order would be exponential. They need a complete history, because a missing write
// looks like a bug in the cluster. The checkers that ignore revisions cannot be misled by wrong
// ones.
//
// A write with an unknown outcome may take effect at any time after its invocation, or never. A
// checker that cannot decide returns an undecided [Finding], which makes the run void.
package checker
