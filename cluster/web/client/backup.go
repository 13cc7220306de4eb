package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"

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
	var failed unreachableError
	for _, index := range c.order() {
		idle, timer, release := withIdleTimer(ctx, c.timeout+responseGrace)
		body, err := c.open(idle, c.bases[index], r, c.timeout)
		if err == nil {
			return &download{idleTimeoutReader{body, timer, c.timeout + responseGrace}, body, c.bases[index], release}, nil
		}
		if release(); ctx.Err() != nil || IsDefinitive(err) {
			return nil, err
		}
		failed = append(failed, err)
	}
	return nil, failed.mostInformative()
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
	if err := c.prepare(ctx, r, true); err != nil {
		return 0, err
	}
	timeout := c.timeout + responseGrace
	body, err := c.finish(r, c.sendOnce(ctx, func(base string) ([]byte, error) {
		ctx, timer, release := withIdleTimer(ctx, timeout)
		defer release()
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(_ int, header textproto.MIMEHeader) error {
			var arrived, total int64
			if _, err := fmt.Sscanf(header.Get(api.ProgressHeader), "bytes %d/%d", &arrived, &total); err == nil {
				if timer.Reset(timeout); r.onProgress != nil {
					r.onProgress(arrived, total)
				}
			}
			return nil
		}})
		upload := r
		upload.file = &idleTimeoutReader{io.NewSectionReader(backup, 0, size), timer, timeout}
		return c.exchange(ctx, base, upload, c.timeout)
	}))
	var result api.WriteResult
	if err == nil {
		err = unmarshal(body, &result)
	}
	return result.Revision, err
}
