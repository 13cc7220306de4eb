// Package sqlite has only tests and benchmarks. They make the same typed calls on a gstate node and on SQLite, both in
// memory, and compare the results and the times. They need cgo. ../README.md describes the method.
package sqlite
