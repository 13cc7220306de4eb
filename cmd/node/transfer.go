package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http/httptrace"
	"net/textproto"
	"time"

	"example.com/gstate/cluster"
)

// A backup can be large, so a transfer has no overall deadline. It is aborted if it makes no
// progress for the client's timeout.

// download writes a backup from the first available node to target, and returns it once it is fully
// verified. It does not restart an interrupted download.
func (c *client) download(ctx context.Context, r request, target io.Writer) (cluster.Backup, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(c.timeout+responseGrace, func() { cancel(errIdleTimeout) })
	defer idleTimer.Stop()
	failed := &unreachableError{}
	for _, base := range c.bases {
		r.query = withTimeout(r.query, c.timeout)
		body, err := c.begin(ctx, base, r)
		if err != nil {
			if ctx.Err() != nil || isDefinitive(err) {
				return cluster.Backup{}, err
			}
			failed.attempts = append(failed.attempts, err)
			idleTimer.Reset(c.timeout + responseGrace)
			continue
		}
		defer body.Close()
		source := &idleTimeoutReader{reader: body, timer: idleTimer, timeout: c.timeout + responseGrace}
		backup, err := cluster.ReadBackup(io.TeeReader(source, target))
		if err != nil {
			err = fmt.Errorf("%s: %w", base, cmp.Or(context.Cause(ctx), err))
		}
		return backup, err
	}
	return cluster.Backup{}, failed.mostInformative()
}

// upload sends a backup to restore, to at most one node, and returns the response body. It calls
// progress with the number of bytes that the cluster has received, and the total.
func (c *client) upload(ctx context.Context, r request, backup []byte, progress func(arrived, total int64)) ([]byte, error) {
	c, err := c.requireQuorum(ctx)
	if err != nil {
		return nil, err
	}
	return c.tryUntilSent(ctx, func(base string) ([]byte, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		patience := c.timeout + responseGrace
		idleTimer := time.AfterFunc(patience, func() { cancel(errIdleTimeout) })
		defer idleTimer.Stop()
		r.file, r.size = &idleTimeoutReader{reader: bytes.NewReader(backup), timer: idleTimer, timeout: patience}, int64(len(backup))
		r.query = withTimeout(withParameter(r.query, "progress", time.Second.String()), c.timeout)
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			Got1xxResponse: func(_ int, header textproto.MIMEHeader) error {
				var arrived, total int64
				if _, err := fmt.Sscanf(header.Get("Gstate-Progress"), "bytes %d/%d", &arrived, &total); err == nil {
					idleTimer.Reset(patience)
					progress(arrived, total)
				}
				return nil
			},
		})
		return c.sendAndRead(ctx, base, r)
	})
}

// sendAndRead sends a write and returns the whole body of a successful response.
func (c *client) sendAndRead(ctx context.Context, base string, r request) ([]byte, error) {
	body, err := c.begin(ctx, base, r)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	answer, err := io.ReadAll(io.LimitReader(body, maxInputBytes))
	if err == nil {
		_, err = parseResponse(answer)
	}
	if err != nil {
		return nil, &lostError{base: base, write: r.write, err: cmp.Or(context.Cause(ctx), err)}
	}
	return answer, nil
}
