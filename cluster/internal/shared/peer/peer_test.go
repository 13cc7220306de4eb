package peer

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/internal/ctxutil"
)

func TestQuorumReturnsAsSoonAsItIsDecided(t *testing.T) {
	no := errors.New("no")
	for name, test := range map[string]struct {
		voters  int
		answers []error
		want    error
	}{
		"one of one":             {1, []error{nil}, nil},
		"none of one":            {1, []error{no}, no},
		"two of three":           {3, []error{nil, nil}, nil},
		"two of three, at last":  {3, []error{nil, no, nil}, nil},
		"one of three":           {3, []error{nil, no, no}, no},
		"two of four":            {4, []error{nil, nil, no, no}, no},
		"three of four":          {4, []error{nil, nil, no, nil}, nil},
		"three of five, at last": {5, []error{no, nil, no, nil, nil}, nil},
		"two of five":            {5, []error{no, nil, nil, no, no}, no},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// Voter i responds after i seconds. Those without a response never do.
				began := time.Now()
				got := (&Client{Tasks: lifecycle.NewGroup(nil, nil)}).Quorum(t.Context(), strings.Split("01234"[:test.voters], ""), func(ctx context.Context, id string) error {
					i := int(id[0] - '0')
					if i >= len(test.answers) {
						<-ctx.Done()
						return ctx.Err()
					}
					ctxutil.Sleep(ctx, time.Duration(i)*time.Second)
					return test.answers[i]
				})
				if took := time.Since(began); got != test.want || took != time.Duration(len(test.answers)-1)*time.Second {
					t.Errorf("%v after %v, want %v at the last response", got, took, test.want)
				}
			})
		})
	}
}

func TestNumberEncoding(t *testing.T) {
	for name, test := range map[string]struct {
		body []byte
		good bool
	}{
		"two":                      {[]byte{1, 2}, true},
		"one":                      {[]byte{1}, false},
		"three":                    {[]byte{1, 2, 3}, false},
		"none":                     {nil, false},
		"one in a longer form":     {[]byte{0x81, 0, 2}, false},
		"one that is cut short":    {[]byte{1, 0x80}, false},
		"one of more than 64 bits": {append(bytes.Repeat([]byte{0xff}, 10), 1, 2), false},
	} {
		var a, b uint64
		if err := DecodeNumbers(test.body, &a, &b); (err == nil) != test.good {
			t.Errorf("%s: %v", name, err)
		}
	}
}
