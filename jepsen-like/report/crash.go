package report

import (
	"bytes"
	"os"
	"path/filepath"

	"example.com/gstate/jepsen-like/nodes"
)

// shownLog is the number of log bytes on the page: enough for a panic message and the first
// goroutines.
const shownLog = 4096

// crash is an unexpected exit, with the part of the node's log that explains it.
type crash struct{ Text, Log string }

// crashOf reads the node's log from the run directory, which may have moved. The log is optional.
func crashOf(dir string, c nodes.Crash) crash {
	log, err := os.ReadFile(filepath.Join(dir, filepath.Base(c.Log)))
	if err != nil {
		return crash{Text: c.String()}
	}
	return crash{c.String(), string(excerpt(log))}
}

// excerpt returns the log from the last panic on, or else its tail.
func excerpt(log []byte) []byte {
	start := max(bytes.LastIndex(log, []byte("\npanic: ")), bytes.LastIndex(log, []byte("\nfatal error: ")))
	if start < 0 {
		start = max(0, len(log)-shownLog)
	}
	return bytes.TrimSpace(log[start:min(len(log), start+shownLog)])
}
