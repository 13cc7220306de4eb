package permit

import (
	"context"
	"errors"
	"net/http"
)

// ServeRead calls serve, which handles a request that changes nothing for its caller, and confirms the
// permit before the response begins. An error of serve counts as a response, because it can reveal as much.
// If the caller is refused, ServeRead returns the refusal, and nothing has been sent to w.
func (p *Permit[R]) ServeRead(w http.ResponseWriter, serve func(http.ResponseWriter) error) error {
	if p == nil {
		return serve(w)
	}
	guarded := &guardedWriter{ResponseWriter: w, permit: p}
	err := serve(guarded)
	if errors.Is(err, context.Canceled) && p.refusal == nil {
		return err // Authorize would get a canceled request
	}
	if refusal := guarded.begin(); refusal != nil {
		for _, name := range contentHeaders {
			w.Header().Del(name)
		}
		return refusal
	}
	return err
}

// contentHeaders describe the content that a refusal withholds.
var contentHeaders = []string{"Content-Length", "Content-Type", "ETag"}

// guardedWriter discards a response unless the permit is confirmed at its beginning. A flush does not count
// as a beginning, so a stream must write its header first.
type guardedWriter struct {
	http.ResponseWriter
	permit interface{ Confirm() error }
	begun  bool
}

func (g *guardedWriter) begin() error {
	if g.begun {
		return nil
	}
	err := g.permit.Confirm()
	g.begun = err == nil
	return err
}

// WriteHeader implements http.ResponseWriter.
func (g *guardedWriter) WriteHeader(status int) {
	if g.begin() == nil {
		g.ResponseWriter.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (g *guardedWriter) Write(piece []byte) (int, error) {
	if err := g.begin(); err != nil {
		return 0, err
	}
	return g.ResponseWriter.Write(piece)
}

// Unwrap lets an http.ResponseController reach the connection.
func (g *guardedWriter) Unwrap() http.ResponseWriter { return g.ResponseWriter }

// Unguarded returns the writer that ServeRead has wrapped in w, or else w. http.MaxBytesReader needs it.
func Unguarded(w http.ResponseWriter) http.ResponseWriter {
	if g, ok := w.(*guardedWriter); ok {
		return g.ResponseWriter
	}
	return w
}

// BeginStream is like Unguarded, but also ends the guard. A stream authorizes each of its parts itself.
func BeginStream(w http.ResponseWriter) http.ResponseWriter {
	if g, ok := w.(*guardedWriter); ok {
		g.begun = true
	}
	return Unguarded(w)
}
