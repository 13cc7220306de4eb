package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"example.com/gstate/cluster"
)

// backupType is the media type of a backup.
const backupType = "application/octet-stream"

// MaxBackupBytes is the size limit of a backup sent to POST /v1/restore (1 GiB). A
// larger backup gets status 413, and one that exceeds the cluster's memory limit 507.
const MaxBackupBytes = 1 << 30

// backup streams a backup of the tree that the options demand, or of a later one.
// A client that takes longer than Config.EventTimeout for a piece is given up.
func (h *handler) backup(ctx context.Context, c *call) error {
	if _, err := h.read(ctx, c.options); err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", backupType)
	out := &patientWriter{w: c.w, control: http.NewResponseController(c.w), patience: h.cfg.EventTimeout}
	_, err := h.node.Backup(c.r.Context(), out)
	if err != nil && out.begun {
		// The status has been sent: only a connection that breaks tells the client
		// that this is not all.
		panic(http.ErrAbortHandler)
	}
	return err
}

// patientWriter gives the client some time for each piece.
type patientWriter struct {
	w        http.ResponseWriter
	control  *http.ResponseController
	patience time.Duration
	begun    bool
}

// Write implements io.Writer. A writer without deadlines leaves the bound to its
// server.
func (p *patientWriter) Write(piece []byte) (int, error) {
	p.begun = true
	_ = p.control.SetWriteDeadline(time.Now().Add(p.patience))
	return p.w.Write(piece)
}

// restore makes the state that of the backup in the body, under the conditions of
// the header. Its timeout is that of each step: it ends when nothing has arrived for
// so long, here or in the cluster.
func (h *handler) restore(waiting context.Context, c *call) error {
	if err := h.ended(); err != nil {
		return err
	}
	conditions, err := conditionsOf(c.r.Header, nil)
	if err != nil {
		return err
	}
	if c.empty {
		conditions = append(conditions, cluster.Equals(nil, map[string]any{}))
	}
	select {
	case h.restoring <- struct{}{}:
		defer func() { <-h.restoring }()
	case <-waiting.Done():
		return fmt.Errorf("%w: another restore is in progress on this node", cluster.ErrBusy)
	}
	backup, err := c.readBackup(h.node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(c.r.Context())
	defer cancel(nil)
	late := fmt.Errorf("restore made no progress for %v: %w", c.timeout, context.DeadlineExceeded)
	alarm := time.AfterFunc(c.timeout, func() { cancel(late) })
	defer alarm.Stop()
	told := time.Now()
	revision, err := h.node.Restore(ctx, backup, func(arrived, total int64) {
		alarm.Reset(c.timeout)
		if c.progress > 0 && (time.Since(told) >= c.progress || arrived == total) {
			told = time.Now()
			c.tellProgress(arrived, total)
		}
	}, conditions...)
	if err != nil {
		return err
	}
	return answer(c.w, http.StatusOK, written{revision})
}

// progressHeader is what an informational answer has: "bytes arrived/total".
const progressHeader = "Gstate-Progress"

// tellProgress sends an informational answer, which clients of HTTP/1.0 do not
// know.
func (c *call) tellProgress(arrived, total int64) {
	if !c.r.ProtoAtLeast(1, 1) {
		return
	}
	c.w.Header().Set(progressHeader, fmt.Sprintf("bytes %d/%d", arrived, total))
	c.w.WriteHeader(http.StatusProcessing)
	c.w.Header().Del(progressHeader)
}

// backupReader is the optional part of Node that bounds the memory of a backup.
type backupReader interface {
	ReadBackup(r io.Reader) (cluster.Backup, error)
}

var _ backupReader = (*cluster.Node)(nil)

// readBackup reads and verifies the body, within the node's memory limit if it has one.
func (c *call) readBackup(node Node) (cluster.Backup, error) {
	if encoding := c.r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		return cluster.Backup{}, invalid("Content-Encoding %.40q is not supported: send the body uncompressed", encoding)
	}
	if c.r.ContentLength > MaxBackupBytes {
		return cluster.Backup{}, fmt.Errorf("%w: backup has %d bytes, the limit is %d", cluster.ErrTooLarge, c.r.ContentLength, int64(MaxBackupBytes))
	}
	body := &patientReader{
		r: http.MaxBytesReader(c.w, c.r.Body, MaxBackupBytes), control: http.NewResponseController(c.w), patience: c.timeout,
	}
	read := cluster.ReadBackup
	if limited, ok := node.(backupReader); ok {
		read = limited.ReadBackup
	}
	backup, err := read(body)
	switch {
	case errors.Is(err, cluster.ErrQuota):
		// A client that is still sending would see a connection reset instead of the error.
		_, _ = io.Copy(io.Discard, body)
		return backup, err
	case errors.Is(err, cluster.ErrCorrupt), errors.Is(err, cluster.ErrVersion):
		return backup, invalid("body: %v", err)
	case err != nil:
		return backup, bodyError(err)
	}
	// The server reads on, to see whether the client goes away, and would take a timeout for that.
	_ = body.control.SetReadDeadline(time.Time{})
	return backup, nil
}

// patientReader gives the client some time for each piece.
type patientReader struct {
	r        io.Reader
	control  *http.ResponseController
	patience time.Duration
}

// Read implements io.Reader.
func (p *patientReader) Read(piece []byte) (int, error) {
	_ = p.control.SetReadDeadline(time.Now().Add(p.patience))
	return p.r.Read(piece)
}
