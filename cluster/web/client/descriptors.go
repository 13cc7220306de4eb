package client

import (
	"errors"
	"math/rand/v2"
	"time"

	"example.com/gstate/internal/errtext"
)

// maxPollDelay is the longest pause between requests to a node that does not let them wait.
const maxPollDelay = time.Second

// lacksDescriptors reports whether a node has refused a request to save its file descriptor. Such a node
// usually still grants a lock or a task that is available, so a call that waits for one polls instead.
func lacksDescriptors(err error) bool {
	return errors.Is(err, ErrBusy) && errtext.In(err, errtext.Descriptors)
}

// pollDelay returns a pause that spreads out the requests that were refused together.
func pollDelay() time.Duration { return maxPollDelay - rand.N(maxPollDelay/2) }
