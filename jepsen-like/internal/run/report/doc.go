// Package report writes the report of a finished run: an HTML page, a JSON summary, and the history
// in Jepsen's EDN format. jepsen-like/README.md lists the files.
//
// The page is one self-contained file, and escapes all text from nodes and clients. Only the
// timeline needs JavaScript. The page of a failed run starts with the first violation, the faults
// at that time, and the operations that prove it.
//
// Every valid history has a report, even if it is empty or unfinished, or names functions, faults
// and rules that this package does not know.
package report
