package report

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/history"
)

// seconds formats a time since the start of the run.
func seconds(t time.Duration) string { return fmt.Sprintf("%.3f s", t.Seconds()) }

// length formats a duration.
func length(t time.Duration) string {
	switch {
	case t >= time.Second:
		return fmt.Sprintf("%.2f s", t.Seconds())
	case t >= 10*time.Millisecond:
		return fmt.Sprintf("%d ms", t.Milliseconds())
	}
	return fmt.Sprintf("%.1f ms", float64(t)/float64(time.Millisecond))
}

// describeRequest describes a request, as in "update users/u7 as write #9, if unmodified since revision 12".
func describeRequest(call history.Call) string {
	switch call.Function {
	case history.Transact:
		return transaction(call)
	case history.Outcome:
		return fmt.Sprintf("outcome of write #%d of %s", call.Of, call.Item)
	}
	text := fmt.Sprintf("%s %s", call.Function, call.Item)
	if call.Linearizable {
		text = "linearizable " + text
	}
	if call.Function.Writes() && call.Function != history.Remove {
		text += fmt.Sprintf(" as write #%d", call.Number)
	}
	if call.IfMatch > 0 {
		text += fmt.Sprintf(", if unmodified since revision %d", call.IfMatch)
	}
	if call.TTL > 0 {
		text += fmt.Sprintf(", with a lease of %v", call.TTL)
	}
	if call.Ephemeral > 0 {
		text += ", ephemeral on node " + call.Node
	}
	if call.While != "" {
		text += ", deleted together with " + call.While
	}
	if call.Held != "" {
		text += fmt.Sprintf(", while holding lock %s with token %d", call.Held, call.Token)
	}
	if call.AtLeast > 0 {
		text += fmt.Sprintf(", at revision %d or later", call.AtLeast)
	}
	return text
}

// transaction describes a transaction, as in "append 12 to lists1/k2 and get lists1/k0, if
// lists1/k0 is unmodified since revision 12".
func transaction(call history.Call) string {
	var then, conditions []string
	for _, clause := range call.Then {
		switch {
		case clause.Value == nil:
			then = append(then, fmt.Sprintf("%s %s", clause.Function, clause.Item))
		case clause.Function == history.Set:
			then = append(then, fmt.Sprintf("set %s to %s", clause.Item, clause.Value))
		default:
			then = append(then, fmt.Sprintf("%s %s to %s", clause.Function, clause.Value, clause.Item))
		}
	}
	for _, clause := range call.If {
		condition := fmt.Sprintf("%s is %s", clause.Item, clause.Function)
		switch clause.Function {
		case history.Unmodified:
			condition += fmt.Sprintf(" since revision %d", clause.Since)
		case history.Matches:
			condition = fmt.Sprintf("query %s at %s returns %s", clause.Query, clause.Item, clause.Result)
		}
		conditions = append(conditions, condition)
	}
	text := strings.Join(then, " and ")
	if len(conditions) > 0 {
		text += ", if " + strings.Join(conditions, " and ")
	}
	return text
}

// describeOutcome describes a call's outcome.
func describeOutcome(call history.Call) string {
	switch {
	case call.Kind == history.Info:
		return "outcome unknown: it may have been applied, or may be applied later"
	case call.Kind == history.Fail:
		return "rejected" + reason(call)
	case call.Function == history.Get && call.Whole != nil:
		return "read " + short(call.Whole) + atRevision(call)
	case call.Function == history.Get && call.Found:
		return fmt.Sprintf("read the value of write #%d", call.Value) + atRevision(call)
	case call.Function == history.Get:
		return "not found" + atRevision(call)
	case call.Results != nil:
		return "accepted" + atRevision(call) + ", returned " + short(call.Results)
	case call.Function.Writes():
		return "accepted" + atRevision(call)
	}
	return "succeeded" + atRevision(call)
}

// maxValueBytes limits the bytes shown of a value.
const maxValueBytes = 200

// short returns the JSON of v, truncated.
func short(v any) string {
	text, _ := json.Marshal(v)
	if len(text) > maxValueBytes {
		return string(text[:maxValueBytes]) + "..."
	}
	return string(text)
}

func reason(call history.Call) string {
	if call.Code == "" {
		return ": " + call.Detail
	}
	return " with " + call.Code + atRevision(call)
}

func atRevision(call history.Call) string {
	if call.Revision == 0 {
		return ""
	}
	return fmt.Sprintf(" at revision %d", call.Revision)
}
