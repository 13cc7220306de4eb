package web

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
)

// restoreReport sends the progress and the result of a restore.
//
// A client that accepts server-sent events gets both in one stream. Other clients get 102 responses
// before the result. nginx and much middleware mistake a 102 for the final response.
type restoreReport struct {
	c *call
	// events is nil unless the client accepts server-sent events.
	events   *deadlineWriter
	reported time.Time
}

// acceptsEvents reports whether the Accept header names server-sent events. A wildcard does not count.
func acceptsEvents(header http.Header) bool {
	for element := range strings.SplitSeq(strings.Join(header.Values("Accept"), ","), ",") {
		if kind, parameters, _ := mime.ParseMediaType(element); kind == api.EventStreamType {
			weight, err := strconv.ParseFloat(parameters["q"], 64)
			return err != nil || weight > 0
		}
	}
	return false
}

// progress reports at the request's interval, and at the end of the upload.
func (r *restoreReport) progress(arrived, total int64) {
	if r.c.progress == 0 || time.Since(r.reported) < r.c.progress && arrived != total {
		return
	}
	r.reported = time.Now()
	switch w := r.c.w; {
	case r.events != nil:
		r.send(eventField(api.EventProgress), api.RestoreProgress{Arrived: arrived, Total: total})
	case r.c.r.ProtoAtLeast(1, 1): // HTTP/1.0 has no interim responses
		w.Header().Set(api.ProgressHeader, fmt.Sprintf("bytes %d/%d", arrived, total))
		w.WriteHeader(http.StatusProcessing)
		w.Header().Del(api.ProgressHeader)
	}
}

// finish sends the result. It returns err only if no event has been sent.
func (r *restoreReport) finish(revision uint64, err error) error {
	switch streaming := r.events != nil && r.events.started; {
	case streaming && err != nil:
		r.send(eventField(api.EventError), problemOf(err))
	case streaming:
		r.send("", api.WriteResult{Revision: revision})
	case err != nil:
		return err
	default:
		return respond(r.c.w, http.StatusOK, api.WriteResult{Revision: revision})
	}
	return nil
}

// paddingBytes exceeds the response buffers of net/http.
const paddingBytes = 8 << 10

// send writes one event. Errors are ignored: a client that is gone cancels the request.
func (r *restoreReport) send(fields string, data any) {
	if !r.events.started {
		setStreamHeader(r.c.w.Header())
	}
	_ = frameOf(fields, data).writeTo(r.events)
	if r.events.control.Flush() != nil {
		// Middleware hides Flush. A comment pushes the event out, or the client would time out on a long restore.
		_, _ = io.WriteString(r.events, ":"+strings.Repeat(" ", paddingBytes)+"\n\n")
	}
	// HTTP/2 resets the stream when the deadline passes, even between writes.
	_ = r.events.control.SetWriteDeadline(time.Time{})
}
