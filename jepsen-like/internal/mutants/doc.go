// Package mutants tests the harness: it injects known bugs into the library and checks that the
// harness detects each.
//
// A mutant is a file in the directory patches, with a header and a unified diff against the module
// root. jepsen-like/README.md describes the header, and how to write or update a patch.
// Package overlay applies the diff for one build, so no source file changes. Each package that a
// patch touches must compile on its own.
//
// A [Hunt] runs one seed after another until the expected checker reports the bug or the time
// budget ends. A bug counts as found only if that checker finds it in every try. The same seeds
// then run on the unmodified build, where any finding is a false alarm.
//
// A mutant that removes a guard around Raft (docs/internals/architecture.md) also names the library's test of
// that guard, which must fail with the patch.
package mutants
