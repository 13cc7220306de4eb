package policy

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/resources/ratelimit"
)

// maxRequests is the largest number in a rate or a burst.
const maxRequests = 1_000_000_000

var rateUnits = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}

func parseRequests(text string) (n int, ok bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= 1 && n <= maxRequests
}

func (r reader) rate() (count int, per time.Duration, err error) {
	token, err := r.Token()
	number, unit, _ := strings.Cut(token.String(), "/")
	count, ok := parseRequests(number)
	if per = rateUnits[unit]; err == nil && (!ok || per == 0) {
		err = fmt.Errorf(`expected 1 to %d requests per s, m or h, such as "100/s"`, maxRequests)
	}
	return count, per, err
}

// burst reads a number, which is a string if it was converted from YAML.
func (r reader) burst() (int, error) {
	token, err := r.Token()
	burst, ok := parseRequests(token.String())
	if err == nil && !ok {
		err = fmt.Errorf("expected a number of requests from 1 to %d", maxRequests)
	}
	return burst, err
}

// newLimit returns the limit for a caller's fields "rate" and "burst", or nil if it has neither.
func newLimit(rate ratelimit.Rate) (*ratelimit.Limit, error) {
	switch {
	case rate == ratelimit.Rate{}:
		return nil, nil
	case rate.Count == 0:
		return nil, errors.New(`"burst" needs a "rate"`)
	}
	rate.Burst = cmp.Or(rate.Burst, rate.Count)
	return &ratelimit.Limit{Rate: rate, Bucket: new(ratelimit.Bucket)}, nil
}

// inheritUsage makes a policy that is not in use yet continue the rate limits of old, so that a reload
// grants no new burst.
func (p *Policy) inheritUsage(old *Policy) {
	limits := make(map[string]*ratelimit.Limit)
	for _, c := range old.callers {
		limits[c.name] = c.limit
	}
	for _, c := range p.callers {
		if before := limits[c.name]; before != nil && c.limit != nil {
			c.limit.Bucket = before.Bucket
		}
	}
}
