// Package term writes to a terminal: views redrawn in place, tables, progress lines,
// and the escaping that keeps stored text from controlling the terminal.
package term
