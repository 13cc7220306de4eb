package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
)

// MaxBodyBytes is the size limit of a JSON request body (6 MiB). It leaves space
// for the largest write, 4 MiB, in base64. A larger body gets status 413.
const MaxBodyBytes = 6 << 20

// readBody returns the whole request body as UTF-8. It reads only until ctx's deadline, so that a stalled
// client cannot hold the connection forever. It fails if the caller has been revoked meanwhile.
// Later calls return the same result.
func (c *call) readBody(ctx context.Context) ([]byte, error) {
	if !c.bodyRead {
		c.body, c.bodyErr = c.receiveBody(ctx, MaxBodyBytes, c.memory.ReadBody)
		c.bodyRead = true
	}
	return c.body, c.bodyErr
}

// receiveBody passes a body of at most limit bytes to read, with its length or -1.
func (c *call) receiveBody(ctx context.Context, limit int64, read func(context.Context, io.Reader, int64) ([]byte, error)) ([]byte, error) {
	if err := requestparse.CheckContentType(c.r); err != nil {
		return nil, err
	}
	if c.r.ContentLength > limit {
		return nil, fmt.Errorf("%w: body has %d bytes, the limit is %d", cluster.ErrTooLarge, c.r.ContentLength, limit)
	}
	// If w does not support deadlines, only the server's own timeouts apply. After an error, the deadline
	// keeps the server from blocking while it discards the rest of the body.
	deadline, _ := ctx.Deadline()
	_ = http.NewResponseController(c.w).SetReadDeadline(deadline)
	body, err := read(ctx, http.MaxBytesReader(permit.Unguarded(c.w), c.r.Body, limit), c.r.ContentLength)
	if err != nil {
		return nil, requestparse.BodyError(err)
	}
	// If middleware has read the body, the server is already reading to detect a disconnect, and would mistake a timeout for one.
	_ = http.NewResponseController(c.w).SetReadDeadline(time.Time{})
	if err := c.permit.ConfirmIfOld(); err != nil {
		return nil, err
	}
	return body, nil
}

// readFields reads a body that is an object with the required fields, and perhaps the optional ones.
func (c *call) readFields(ctx context.Context, required []string, optional ...string) (requestparse.Fields, error) {
	body, err := c.readBody(ctx)
	if err != nil {
		return nil, err
	}
	read, err := requestparse.Object(body, slices.Concat(required, optional)...)
	for _, name := range required {
		if err == nil && !read.Has(name) {
			err = requestparse.Invalid("%q is missing", name)
		}
	}
	return read, requestparse.InField("body", err)
}

// readUnconditional is like readFields, for a request that would ignore conditional headers.
func (c *call) readUnconditional(ctx context.Context, required []string, optional ...string) (requestparse.Fields, error) {
	if err := requestparse.RejectConditions(c.r.Header); err != nil {
		return nil, err
	}
	return c.readFields(ctx, required, optional...)
}

// readRecipeBody reads a body that has the field "path" in addition to the given ones, and checks that the caller may
// write there.
func (c *call) readRecipeBody(ctx context.Context, required []string, optional ...string) (*requestparse.RecipeBody, error) {
	read, err := c.readUnconditional(ctx, append([]string{"path"}, required...), optional...)
	if err != nil {
		return nil, err
	}
	b := &requestparse.RecipeBody{Fields: read}
	b.Recipe = b.ItemPath("path")
	if b.Err != nil {
		return nil, b.Err
	}
	return b, c.require(Write, b.Recipe)
}
