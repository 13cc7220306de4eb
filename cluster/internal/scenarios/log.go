package scenarios

import (
	"encoding/json"
	"sync"
)

// LogRecorder records the level and message of one node's own log lines.
type LogRecorder struct {
	mu    sync.Mutex
	lines []string
}

// Write implements io.Writer, for a logger that writes JSON.
func (l *LogRecorder) Write(text []byte) (int, error) {
	var line struct{ Level, Msg string }
	if err := json.Unmarshal(text, &line); err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line.Level+" "+line.Msg)
	return len(text), nil
}

// Take returns the lines recorded since the last call.
func (l *LogRecorder) Take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() { l.lines = nil }()
	return l.lines
}
