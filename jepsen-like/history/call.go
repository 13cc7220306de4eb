package history

import (
	"math"
	"time"
)

// Never is the Returned index of a call whose outcome is unknown.
const Never = math.MaxInt

// NeverAnswered is the Answered time of such a call. It differs from Never where int has 32 bits.
const NeverAnswered time.Duration = math.MaxInt64

// Call is an invocation paired with its completion.
type Call struct {
	Request
	Answer
	// Kind is OK, Fail or Info.
	Kind    Kind
	Process int
	// Invoked and Returned are the indexes of the call's two events. Returned is Never for an Info,
	// because the write may still be applied.
	Invoked, Returned int
	// Sent and Answered are the times of the two events. Answered is NeverAnswered for an Info.
	// Only rules about time use them; the others compare indexes.
	Sent, Answered time.Duration
}

// Before reports whether c completed before other was invoked.
func (c Call) Before(other Call) bool { return c.Returned < other.Invoked }

// Calls returns the client operations of a history in invocation order. An operation without a
// completion is an Info. Events of the nemesis and of observers are omitted.
func Calls(events []Event) []Call {
	var calls []Call
	place := map[int64]int{}
	for _, event := range events {
		switch {
		case event.Process < 0:
		case event.Kind == Invoke:
			place[event.Number] = len(calls)
			calls = append(calls, Call{
				Request: event.Request, Kind: Info, Process: event.Process,
				Invoked: event.Index, Returned: Never,
				Sent: event.Time, Answered: NeverAnswered,
			})
		default:
			calls[place[event.Number]].complete(event)
		}
	}
	return calls
}

func (c *Call) complete(event Event) {
	c.Kind, c.Answer = event.Kind, event.Answer
	if event.Kind != Info {
		c.Returned, c.Answered = event.Index, event.Time
	}
}
