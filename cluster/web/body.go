package web

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"os"
	"slices"

	"example.com/gstate/cluster"
)

// MaxBodyBytes is the size limit of a JSON request body (6 MiB). It leaves space
// for the largest write, 4 MiB, in base64. A larger body gets status 413.
const MaxBodyBytes = 6 << 20

// readBody returns the whole request body as UTF-8. It reads only until ctx's deadline, so that a stalled
// client cannot hold the connection forever.
func (c *call) readBody(ctx context.Context) ([]byte, error) {
	if err := checkContentType(c.r); err != nil {
		return nil, err
	}
	if c.r.ContentLength > MaxBodyBytes {
		return nil, fmt.Errorf("%w: body has %d bytes, the limit is %d", cluster.ErrTooLarge, c.r.ContentLength, int64(MaxBodyBytes))
	}
	// If w does not support deadlines, only the server's own timeouts apply. The deadline is not cleared:
	// the server clears it after the last byte, and after an error it keeps the server from blocking
	// while it discards the rest of the body.
	deadline, _ := ctx.Deadline()
	_ = http.NewResponseController(c.w).SetReadDeadline(deadline)
	body, err := c.memory.ReadBody(ctx, http.MaxBytesReader(c.w, c.r.Body, MaxBodyBytes), c.r.ContentLength)
	if err != nil {
		return nil, bodyError(err)
	}
	return body, nil
}

// bodyError maps an error from reading the body to an API error.
func bodyError(err error) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("%w: body exceeds the limit of %d bytes", cluster.ErrTooLarge, tooLarge.Limit)
	}
	if errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrTooLarge) {
		return err
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("timed out reading the request body; nothing was applied: %w", context.DeadlineExceeded)
	}
	return invalid("cannot read the request body: %v", err)
}

// formType is curl's default Content-Type for a request body.
const formType = "application/x-www-form-urlencoded"

// checkContentType rejects a body that is compressed or declares a type other than JSON. A missing type
// and curl's default are treated as JSON; real form data then fails to parse.
func checkContentType(r *http.Request) error {
	header := r.Header
	if encoding := header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return invalid("Content-Encoding %.40q is not supported: send the body uncompressed", encoding)
	}
	text, given, err := single(header, "Content-Type")
	if err != nil || !given || isMergePatch(r) {
		return err
	}
	if kind, _, err := mime.ParseMediaType(text); err != nil || kind != jsonType && kind != formType {
		return invalid("Content-Type %.40q is not %s", text, jsonType)
	}
	return nil
}

// readFields reads a body that is an object with the required fields, and perhaps the optional ones.
func (c *call) readFields(ctx context.Context, required []string, optional ...string) (fields, error) {
	body, err := c.readBody(ctx)
	if err != nil {
		return nil, err
	}
	read, err := parseFields(body, slices.Concat(required, optional)...)
	for _, name := range required {
		if err == nil && !read.has(name) {
			err = invalid("%q is missing", name)
		}
	}
	return read, inField("body", err)
}

// readUnconditional is like readFields, for a request that would ignore conditional headers.
func (c *call) readUnconditional(ctx context.Context, required []string, optional ...string) (fields, error) {
	if err := rejectConditions(c.r.Header); err != nil {
		return nil, err
	}
	return c.readFields(ctx, required, optional...)
}
