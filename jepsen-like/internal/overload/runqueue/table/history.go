package table

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// mergeHistories orders the instances' events by their shared clock. The times of the result count from origin.
// An instance reads the clock before a call and after it, so a delay in recording cannot invent an order between calls.
func mergeHistories(files []string) (events []history.Event, origin time.Duration, err error) {
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, 0, err
		}
		for line := range bytes.Lines(text) {
			if !bytes.HasSuffix(line, []byte("\n")) {
				break // the process was killed while it wrote the line
			}
			var event history.Event
			if err := json.Unmarshal(line, &event); err != nil {
				return nil, 0, fmt.Errorf("%s: %w", file, err)
			}
			events = append(events, event)
		}
	}
	slices.SortStableFunc(events, func(a, b history.Event) int { return cmp.Compare(a.Time, b.Time) })
	if len(events) > 0 {
		origin = events[0].Time
	}
	for i := range events {
		events[i].Index = i
		events[i].Time -= origin
	}
	return events, origin, history.Validate(events)
}

func saveHistory(path string, events []history.Event) error {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	for _, event := range events {
		if err := lines.Encode(event); err != nil {
			return err
		}
	}
	return os.WriteFile(path, text.Bytes(), 0o644)
}
