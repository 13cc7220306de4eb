package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/gunzip"
)

// backupType is the media type of a backup.
const backupType = "application/octet-stream"

// maxDrainBytes is how much of a rejected backup of unknown length is read, so that its client gets the error.
const maxDrainBytes = 1 << 30

// backup streams a backup with every acknowledged write, unless the request says read=local. It disconnects a client
// that takes longer than Config.EventTimeout to accept a chunk.
func (h *handler) backup(ctx context.Context, c *call) error {
	// Unlike a local read, a backup needs a node that has caught up. Only this read is subject to the request's timeout.
	read := c.options
	read.linearizable = !read.local || h.node.Status().ServesStoredState
	_, err := h.read(ctx, read)
	if errors.Is(err, cluster.ErrNoLeader) && !c.linearizable && !c.local {
		return fmt.Errorf("%w; read=local saves this node's state, which may lack acknowledged writes", err)
	}
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", backupType)
	if c.head {
		return nil
	}
	out := &deadlineWriter{w: c.w, control: http.NewResponseController(c.w), timeout: h.cfg.EventTimeout}
	var target io.Writer = out
	if !c.r.ProtoAtLeast(1, 1) { // without chunks, only a length tells a whole body from one that broke off
		target = nodehook.LengthWriter{Writer: out, SetLength: func(n int64) { c.w.Header().Set("Content-Length", strconv.FormatInt(n, 10)) }}
	}
	_, err = h.node.Backup(nodehook.WithRead(c.r.Context()), target)
	if err != nil && !out.started {
		c.w.Header().Del("Content-Length")
	}
	if err != nil && out.started && c.permit.Refusal() == nil {
		// The status has been sent, so only an aborted connection can signal a truncated backup.
		panic(http.ErrAbortHandler)
	}
	return err
}

// deadlineWriter sets a new write deadline for each chunk.
type deadlineWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
	started bool
}

// Write implements io.Writer. If w does not support deadlines, only the server's own timeouts apply.
func (p *deadlineWriter) Write(piece []byte) (int, error) {
	p.started = true
	_ = p.control.SetWriteDeadline(time.Now().Add(p.timeout))
	return p.w.Write(piece)
}

// restore replaces the state with the backup in the body, subject to the conditional headers. The
// request's timeout limits the time without progress, both in the upload and in replication.
func (h *handler) restore(waiting context.Context, c *call) error {
	if err := h.stoppedErr(); err != nil {
		return err
	}
	conditions, err := h.conditionsOf(waiting, c.r.Header, nil)
	if err != nil {
		return err
	}
	if c.empty {
		conditions = append(conditions, cluster.Equals(nil, map[string]any{}))
	}
	refused, end := h.beginWait(waiting, len(h.restoring) > 0)
	defer end()
	if refused {
		return errDescriptors
	}
	select {
	case h.restoring <- struct{}{}:
		defer func() { <-h.restoring }()
	case <-waiting.Done():
		return fmt.Errorf("%w: another restore is in progress on this node", cluster.ErrBusy)
	}
	backup, err := c.readBackup(waiting, h.node)
	if err != nil {
		return err
	}
	if err := c.permit.Confirm(); err != nil {
		return err
	}
	if c.dryRun {
		return respond(c.w, http.StatusOK, api.WriteResult{})
	}
	ctx, cancel := context.WithCancelCause(c.r.Context())
	defer cancel(nil)
	stalled := fmt.Errorf("restore made no progress for %v: %w", c.timeout, context.DeadlineExceeded)
	idle := time.AfterFunc(c.timeout, func() { cancel(stalled) })
	defer idle.Stop()
	report := &restoreReport{c: c, reported: time.Now()}
	if acceptsEvents(c.r.Header) {
		report.events = &deadlineWriter{w: c.w, control: http.NewResponseController(c.w), timeout: h.cfg.EventTimeout}
	}
	revision, err := h.node.Restore(c.withImport(ctx, cluster.Transaction{}), backup, func(arrived, total int64) {
		idle.Reset(c.timeout)
		report.progress(arrived, total)
	}, conditions...)
	// The caller asked for an empty cluster, and does not know the condition that implements it.
	if failed, ok := errors.AsType[*cluster.Error](err); ok && errors.Is(err, cluster.ErrConflict) && strings.HasSuffix(failed.Operation, "equals") {
		err = &cluster.Error{Operation: "restore", Revision: failed.Revision, Err: notEmptyError{}}
	}
	return report.finish(revision, err)
}

// notEmptyError is a cluster.ErrConflict without that error's text, "the state has changed".
type notEmptyError struct{}

func (notEmptyError) Error() string { return "conflict: the cluster is not empty" }
func (notEmptyError) Unwrap() error { return cluster.ErrConflict }

// readBackup reads and verifies the body, within the node's memory limit.
func (c *call) readBackup(waiting context.Context, node Backend) (cluster.Backup, error) {
	if encoding := c.r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" && encoding != "gzip" {
		return cluster.Backup{}, requestparse.Invalid("Content-Encoding %.40q is not supported: send the body uncompressed, or use gzip", encoding)
	}
	body := &deadlineReader{ctx: c.r.Context(), r: c.r.Body, control: http.NewResponseController(c.w), timeout: c.timeout}
	// A backup is decoded as it arrives, so its memory is reserved first.
	reserve := func(length int64) error {
		needs := node.Memory().Limit
		if length >= 0 && length <= needs/account.RestoreGrowth {
			needs = length * account.RestoreGrowth
		}
		return c.memory.Reserve(waiting, account.Snapshots, max(needs-c.memory.Held(account.Snapshots), 0))
	}
	err := reserve(c.r.ContentLength)
	if err != nil {
		return cluster.Backup{}, err
	}
	var content io.Reader
	var compressed bool
	err = c.memory.Receive(c.r.Context(), func() (err error) {
		content, compressed, err = gunzip.Open(body)
		return err
	})
	if err == nil && compressed { // the length says nothing about the content
		err = reserve(-1)
		if err != nil {
			return cluster.Backup{}, err
		}
	}
	var backup cluster.Backup
	if err == nil {
		err = c.memory.Receive(c.r.Context(), func() (err error) {
			backup, err = node.ReadBackup(content)
			return err
		})
	}
	switch {
	case errors.Is(err, cluster.ErrQuota):
		// A client that is still sending would see a connection reset instead of the error.
		// A body of unknown length may never end.
		_, _ = io.CopyN(io.Discard, body, max(c.r.ContentLength, maxDrainBytes))
		return backup, err
	case errors.Is(err, cluster.ErrCorrupt), errors.Is(err, cluster.ErrVersion):
		return backup, requestparse.Invalid("body: %v", err)
	case err != nil:
		return backup, requestparse.BodyError(err)
	}
	c.memory.Record(account.Snapshots, backup.Tree.Root().Memory())
	// The server keeps reading to detect a disconnect, and would mistake a timeout for one.
	_ = body.control.SetReadDeadline(time.Time{})
	return backup, nil
}

// deadlineReader sets a new read deadline for each chunk.
type deadlineReader struct {
	ctx     context.Context
	r       io.Reader
	control *http.ResponseController
	timeout time.Duration
}

func (p *deadlineReader) Read(piece []byte) (int, error) {
	_ = p.control.SetReadDeadline(time.Now().Add(p.timeout))
	if p.ctx.Err() != nil { // the new deadline may have replaced the one that shed the request
		return 0, context.Cause(p.ctx)
	}
	return p.r.Read(piece)
}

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
		r.send(eventframe.Field(api.EventProgress), api.RestoreProgress{Arrived: arrived, Total: total})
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
		r.send(eventframe.Field(api.EventError), problemOf(err))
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
	_ = eventframe.Of(fields, data).Stream(r.events)
	if r.events.control.Flush() != nil {
		// Middleware hides Flush. A comment pushes the event out, or the client would time out on a long restore.
		_, _ = io.WriteString(r.events, ":"+strings.Repeat(" ", paddingBytes)+"\n\n")
	}
	// HTTP/2 resets the stream when the deadline passes, even between writes.
	_ = r.events.control.SetWriteDeadline(time.Time{})
}
