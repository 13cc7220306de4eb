package web

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"strconv"
	"time"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/tree"
)

// jsonType is the media type of request and response bodies.
const jsonType = "application/json"

// responseTimeout is how long a client may take to read a response. It allows for a few MiB over a slow
// link.
const responseTimeout = 30 * time.Second

// respond writes body as a JSON response. It fails only if body cannot be encoded, in which case nothing
// has been sent. Write errors are ignored, because they cannot be reported to the client.
func respond(w http.ResponseWriter, status int, body any) error {
	return send(w, status, jsonType, body)
}

// send is like respond, but uses the given media type.
func send(w http.ResponseWriter, status int, mediaType string, body any) error {
	var text bytes.Buffer
	if err := encode(&text, body); err != nil {
		return err
	}
	writeHeader(w, status, mediaType, text.Len())
	_, _ = w.Write(text.Bytes())
	return nil
}

// bufferBytes is the most that a streamed response or event holds in memory.
const bufferBytes = 32 << 10

// streamingBytes covers that buffer and the encoder's, which last as long as the client takes.
const streamingBytes = 2 * bufferBytes

// respondStreamed sends body as one line of JSON with status 200. A long body is produced
// twice, first to find its Content-Length. Nothing has been sent if there is an error.
func respondStreamed(ctx context.Context, w http.ResponseWriter, body content) error {
	line := content(func(j *jsonWriter) {
		body(j)
		j.text("\n")
	})
	size := measure{ctx: ctx, limit: math.MaxInt, keep: bufferBytes}
	if err := line.writeTo(&size); err != nil {
		return err
	}
	if size.length == len(size.kept) {
		writeHeader(w, http.StatusOK, jsonType, size.length)
		_, _ = w.Write(size.kept)
		return nil
	}
	if err := account.JobOf(ctx).Reserve(ctx, account.Queries, streamingBytes); err != nil {
		return err
	}
	writeHeader(w, http.StatusOK, jsonType, size.length)
	// Only the connection can fail now, and the client detects that by the length.
	if out := bufio.NewWriterSize(w, bufferBytes); line.writeTo(out) == nil {
		_ = out.Flush()
	}
	return nil
}

func writeHeader(w http.ResponseWriter, status int, mediaType string, length int) {
	// The deadline keeps a client that does not read from blocking the handler forever. If w does not
	// support deadlines, only the server's own timeouts apply.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout))
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Length", strconv.Itoa(length))
	w.WriteHeader(status)
}

// encode appends body as one line of JSON. It does not escape HTML, because no response is HTML.
func encode(text *bytes.Buffer, body any) error {
	encoder := json.NewEncoder(text)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(body)
}

// rawJSON returns the JSON form of a value from the tree, which always has one.
func rawJSON(v tree.Value) json.RawMessage {
	text, _ := v.MarshalJSON()
	return text
}
