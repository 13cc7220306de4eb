package ratelimit

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
)

// Limit is the rate limit of one caller.
type Limit struct {
	Rate   Rate
	Bucket *Bucket
}

// Admit counts a request, or returns an error that matches errs.ErrBusy. A nil Limit admits all requests.
func (l *Limit) Admit() error {
	if l == nil {
		return nil
	}
	if wait := l.Bucket.Take(l.Rate); wait > 0 {
		return &exceeded{l.Rate, int((wait + time.Second - 1) / time.Second)}
	}
	return nil
}

// Second returns a second limit of the same caller, with the same rate. It counts the reads with which a client
// checks a write, which would otherwise take the token that the write needs, and the watches that resume.
func (l *Limit) Second() *Limit {
	l.Bucket.mu.Lock()
	defer l.Bucket.mu.Unlock()
	if l.Bucket.second == nil {
		l.Bucket.second = new(Bucket)
	}
	return &Limit{Rate: l.Rate, Bucket: l.Bucket.second}
}

type exceeded struct {
	rate    Rate
	seconds int
}

func (e *exceeded) Error() string {
	unit := strings.TrimPrefix(e.rate.Per.String(), "1")[:1]
	return fmt.Sprintf("the caller exceeds its rate limit of %d/%s; retry in %d s", e.rate.Count, unit, e.seconds)
}

func (e *exceeded) Unwrap() error { return errs.ErrBusy }

// RetryAfter returns the seconds to wait after an error of Admit, and 0 for any other error.
func RetryAfter(err error) int {
	if e, ok := errors.AsType[*exceeded](err); ok {
		return e.seconds
	}
	return 0
}
