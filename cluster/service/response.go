package service

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/serve/httpserver"
)

// observe returns a writer that records in q what becomes of the response. net/http offers no other way to learn that
// a response is a stream, and a shutdown that did not know would have to wait for each one until its time limit.
// The writer has exactly the exported methods of the server's own writer for the protocol of r, and Unwrap.
func (all *requests) observe(q *request, r *http.Request) http.ResponseWriter {
	w := &response{ResponseWriter: q.writer, q: q, r: r}
	if isPreface(r) {
		// A wrapper would hide the encryption from package h2c.
		w.reportsIdle = r.TLS == nil && r.Context().Value(http.ServerContextKey) == all.server
	} else if r.ProtoMajor == 2 {
		return http2Response{w}
	}
	return http1Response{w}
}

// response has the methods that both protocols share.
type response struct {
	http.ResponseWriter
	q *request
	r *http.Request
	// reportsIdle is set for an HTTP/2 preface on a server that has the hook of observeH2C.
	reportsIdle bool

	notify sync.Once
	gone   chan bool
}

func (w *response) control() *http.ResponseController {
	return http.NewResponseController(w.ResponseWriter)
}

func (w *response) Unwrap() http.ResponseWriter        { return w.ResponseWriter }
func (w *response) SetReadDeadline(t time.Time) error  { return w.control().SetReadDeadline(t) }
func (w *response) SetWriteDeadline(t time.Time) error { return w.control().SetWriteDeadline(t) }
func (w *response) EnableFullDuplex() error            { return w.control().EnableFullDuplex() }
func (w *response) Flush()                             { _ = w.FlushError() }

// recordStatus keeps the first final status, which is the one that the client gets.
func (w *response) recordStatus(status int) {
	w.q.mu.Lock()
	defer w.q.mu.Unlock()
	if w.q.status == 0 && status >= http.StatusOK {
		w.beginLocked(status)
		w.q.status = status
	}
}

// beginLocked examines the header before the server gets it. A response that will be aborted loses its Content-Length,
// because a client that has received that many bytes would not notice the abort.
func (w *response) beginLocked(status int) {
	switch q := w.q; {
	case q.status != 0:
	case q.interruption == nil:
		q.length = w.Header().Get("Content-Length")
	case q.kind == ordinary && hasContent(status):
		w.Header().Del("Content-Length")
	}
}

// recordBody notes that the handler is about to write n bytes of the body.
func (w *response) recordBody(n int) {
	q := w.q
	q.mu.Lock()
	defer q.mu.Unlock()
	w.beginLocked(http.StatusOK)
	q.countLocked(int64(n))
}

func (q *request) countLocked(n int64) {
	q.status, q.written = cmp.Or(q.status, http.StatusOK), q.written+n
}

var limitedBody = reflect.TypeOf(http.MaxBytesReader(nil, nil, 0))

func (w *response) WriteHeader(status int) {
	// http.MaxBytesReader asks for this through an unexported method, which no wrapper can have.
	if status == http.StatusRequestEntityTooLarge && w.r.ProtoMajor == 1 && reflect.TypeOf(w.r.Body) == limitedBody {
		w.Header().Set("Connection", "close")
	}
	w.recordStatus(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *response) Write(p []byte) (int, error) {
	w.recordBody(len(p))
	return w.ResponseWriter.Write(p)
}

func (w *response) WriteString(text string) (int, error) {
	w.recordBody(len(text))
	return io.WriteString(w.ResponseWriter, text)
}

func (w *response) FlushError() error {
	if w.recordStatus(http.StatusOK); mayBeEndless(w.Header()) {
		w.q.setKind(stream)
	}
	return w.control().Flush()
}

func mayBeEndless(header http.Header) bool {
	kind := header.Get("Content-Type")
	return (strings.HasPrefix(kind, api.EventStreamType) || strings.HasPrefix(kind, "application/x-ndjson")) &&
		header.Get("Content-Length") == "" && !isAttachment(header)
}

func isAttachment(header http.Header) bool {
	return strings.HasPrefix(header.Get("Content-Disposition"), "attachment")
}

// CloseNotify also reports the cancellation by a shutdown, because the streams of Gin watch nothing else.
func (w *response) CloseNotify() <-chan bool {
	w.notify.Do(func() {
		w.gone = make(chan bool, 1)
		context.AfterFunc(w.q.ctx, func() {
			w.q.mu.Lock()
			defer w.q.mu.Unlock()
			if !w.q.returned || w.r.ProtoMajor == 2 { // HTTP/2 reports the end of every stream
				w.gone <- true
			}
		})
	})
	return w.gone
}

type http1Response struct{ *response }

func (w http1Response) ReadFrom(r io.Reader) (int64, error) {
	q := w.q
	q.mu.Lock()
	w.beginLocked(http.StatusOK)
	q.mu.Unlock()
	n, err := io.Copy(w.ResponseWriter, r)
	if n > 0 { // an empty copy sets no status
		q.mu.Lock()
		defer q.mu.Unlock()
		q.countLocked(n)
	}
	return n, err
}

func (w http1Response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := w.control().Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.q.mu.Lock()
	defer w.q.mu.Unlock()
	w.q.conn = conn
	if !isPreface(w.r) {
		w.q.kind = hijacked
	}
	conn = httpserver.Unwrap(conn)
	if w.reportsIdle {
		w.q.h2c = &h2cConn{Conn: conn, q: w.q}
		conn = w.q.h2c
	}
	return conn, buffered, nil
}

type http2Response struct{ *response }

func (w http2Response) Push(target string, options *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}
