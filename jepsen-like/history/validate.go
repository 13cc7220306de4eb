package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// ErrInvalid is matched by the error of Validate.
var ErrInvalid = errors.New("incomplete or corrupt history")

// Validate returns an error if events that were read from a file cannot be checked: an event or an
// invocation is missing, time goes back, or a transaction is malformed. A history may end at any
// point.
func Validate(events []Event) error {
	waiting := map[int64]Request{}
	var now time.Duration
	for i, event := range events {
		if event.Index != i {
			return fmt.Errorf("%w: found event %d, want event %d", ErrInvalid, event.Index, i)
		}
		if event.Time < now {
			return fmt.Errorf("%w: event %d is at %v, before its predecessor at %v", ErrInvalid, i, event.Time, now)
		}
		now = event.Time
		if event.Process < 0 {
			continue
		}
		asked, waits := waiting[event.Number]
		switch {
		case event.Kind == Invoke:
			waiting[event.Number] = event.Request
		case !waits:
			return fmt.Errorf("%w: event %d completes operation %d, which is not in flight", ErrInvalid, i, event.Number)
		default:
			delete(waiting, event.Number)
		}
		if problem := malformed(event, asked); problem != "" {
			return fmt.Errorf("%w: event %d %s", ErrInvalid, i, problem)
		}
	}
	return nil
}

// malformed describes what is wrong with a transaction or its response, or returns "".
func malformed(event Event, asked Request) string {
	if event.Kind == OK && asked.Function == Transact && len(event.Results) != len(asked.Then) {
		return fmt.Sprintf("has %d results for %d operations", len(event.Results), len(asked.Then))
	}
	for _, clause := range event.Then {
		if clause.Function == Append && !isNumber(clause.Value) {
			return fmt.Sprintf("appends %q, want a number", clause.Value)
		}
	}
	return ""
}

func isNumber(text json.RawMessage) bool {
	var number int
	return json.Unmarshal(text, &number) == nil
}
