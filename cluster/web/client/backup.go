package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
)

// Backup starts to download a backup that includes every acknowledged write or, with
// [AllowStale], the node's local state. The caller must read and close it. A read fails
// if the download breaks or stalls for the timeout; it is not restarted. The client does
// not verify the backup; cluster.ReadBackup and [Client.Restore] do.
func (c *Client) Backup(ctx context.Context, options ...Option) (io.ReadCloser, error) {
	r := request{caller: "Backup", method: http.MethodGet, path: "/v1/backup", query: url.Values{"read": {"linearizable"}}}.with(options)
	if r.allowStale {
		r.set("read", "local")
	}
	if err := c.prepare(ctx, r, !r.allowStale); err != nil {
		return nil, err
	}
	var body io.ReadCloser
	opened := c.inTurn(ctx, time.Now().Add(c.timeout), func(base string) ([]byte, error) {
		idle, timer, release := withIdleTimer(ctx, c.timeout+responseGrace)
		response, err := c.open(idle, base, r, c.timeout)
		if err != nil {
			release()
			return nil, err
		}
		body = &download{idleTimeoutReader{response.Body, timer, c.timeout + responseGrace}, response.Body, base, release}
		return nil, nil
	}, IsDefinitive)
	return body, opened.err
}

// download is the body of a backup from the node at base.
type download struct {
	source  idleTimeoutReader
	body    io.Closer
	base    string
	release func()
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.source.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%s: %w", d.base, err)
	}
	return n, err
}

func (d *download) Close() error {
	defer d.release()
	return d.body.Close()
}

// Restore replaces the cluster's state with the backup in the first size bytes of backup,
// in one atomic write, and returns the new revision. It needs admin permission. A
// corrupt backup is [ErrInvalid], and one beyond the memory limit [ErrQuota]. See also
// [IfEmpty], [IfUnmodified], [DryRun] and [OnProgress].
func (c *Client) Restore(ctx context.Context, backup io.ReaderAt, size int64, options ...Option) (revision uint64, err error) {
	r := request{caller: "Restore", method: http.MethodPost, path: "/v1/restore", query: url.Values{"progress": {"1s"}}, size: size, write: true}.with(options)
	// A new cluster that waits for its backup fails the probe's read, but accepts a restore.
	if err := c.prepare(ctx, r, r.err == nil && !errors.Is(c.brief().Connect(ctx), ErrNotReady)); err != nil {
		return 0, err
	}
	r.accept = "application/json, " + api.EventStreamType
	body, err := c.finish(r, c.sendOnce(ctx, time.Now().Add(c.timeout), func(base string) ([]byte, error) {
		// Each token needs a new reader.
		return withToken(c, func(c *Client) ([]byte, error) {
			return c.restoreAt(ctx, base, r, io.NewSectionReader(backup, 0, size))
		})
	}))
	var result api.WriteResult
	if err == nil {
		err = unmarshal(body, &result)
	}
	return result.Revision, err
}

// restoreAt sends a backup to one node, and returns the JSON of the result.
func (c *Client) restoreAt(ctx context.Context, base string, r request, backup io.Reader) ([]byte, error) {
	timeout := c.timeout + responseGrace
	ctx, timer, release := withIdleTimer(ctx, timeout)
	defer release()
	report := func(p api.RestoreProgress) {
		if timer.Reset(timeout); r.onProgress != nil {
			r.onProgress(p.Arrived, p.Total)
		}
	}
	r.file = &idleTimeoutReader{backup, timer, timeout}
	response, err := c.open(ctx, base, r, c.timeout)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if !strings.HasPrefix(response.Header.Get("Content-Type"), api.EventStreamType) {
		return readResponse(ctx, base, r, response.Body)
	}
	last, err := readRestoreEvents(response.Body, report)
	if err == nil && last.name == api.EventError {
		var p api.Problem
		if err = unmarshal(last.data, &p); err == nil {
			return nil, &p
		}
	}
	if err != nil {
		return nil, &lostError{base: base, write: true, err: cmp.Or(context.Cause(ctx), err)}
	}
	return readResponse(ctx, base, r, bytes.NewReader(append(last.data, '\n')))
}

// readRestoreEvents passes on the progress events of a restore, and returns its result or error event.
func readRestoreEvents(stream io.Reader, report func(api.RestoreProgress)) (last frame, err error) {
	for last, err = range readFrames(stream) {
		if err != nil || last.name == "" || last.name == api.EventError {
			break
		}
		var p api.RestoreProgress
		if last.name == api.EventProgress && unmarshal(last.data, &p) == nil {
			report(p)
		}
	}
	return last, err
}
