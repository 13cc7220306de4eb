package recipe

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

const (
	// minRetryDelay and maxRetryDelay bound the exponential backoff after a handler fails.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 10 * time.Second
	// maxReasonBytes bounds the text of an error that is stored in the tree.
	maxReasonBytes = 1024
)

// retry calls a user's handler until it succeeds or ctx is done, and reports each failure before that.
func retry(ctx context.Context, handler func() error, failed func(error)) error {
	for pause := minRetryDelay; ctx.Err() == nil; pause = min(2*pause, maxRetryDelay) {
		began := time.Now()
		err := protect(handler)
		if err == nil {
			return nil
		}
		if time.Since(began) > maxRetryDelay {
			pause = minRetryDelay // a handler that runs for long is not in a loop of failures
		}
		if ctx.Err() == nil {
			failed(err)
			wait(ctx, pause)
		}
	}
	return context.Cause(ctx)
}

// protect calls a user's handler once, and converts a panic to an error.
func protect(handler func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	return handler()
}

// reasonOf returns the text of err in a form that the tree accepts. It is empty only for nil.
func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	return cmp.Or(strings.ToValidUTF8(text[:min(len(text), maxReasonBytes)], ""), "failed")
}
