// Package repocheck has the tests that check the repository rather than a package: the allowed imports, and that the
// links, limits, calls and tests that the manual names agree with the code.
package repocheck
