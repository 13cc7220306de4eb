package web

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// batchHeaders maps the fields of an api.BatchCall to the headers that they stand for. A call can set no other
// header, because middleware may have put the caller's identity there.
var batchHeaders = map[string]string{"idempotency_key": api.KeyHeader, "if_match": "If-Match", "if_none_match": "If-None-Match"}

var batchCallFields = []string{"method", "url", "idempotency_key", "if_match", "if_none_match", "body"}

// parseBatch returns the calls of the api.Batch in body, as the requests that they would have been
// by themselves. They have the context ctx, and all else that a call does not state is that of batch.
func parseBatch(ctx context.Context, batch *http.Request, body []byte) ([]*http.Request, error) {
	parsed, err := tree.ParseJSON(body)
	if err != nil {
		return nil, textfile.LocateJSONError(body, err)
	}
	calls, _ := parsed.Get("calls")
	switch {
	case parsed.Kind() != tree.Object || parsed.Len() != 1 || calls.Kind() != tree.Array || calls.Len() == 0:
		return nil, invalid(`expected an object whose only field, "calls", is an array of at least one call`)
	case calls.Len() > api.MaxBatchCalls:
		return nil, fmt.Errorf("%w: the batch has %d calls, the limit is %d", cluster.ErrTooLarge, calls.Len(), api.MaxBatchCalls)
	}
	header := batch.Header.Clone()
	header.Del("Content-Length")
	prefix, _, _ := strings.Cut(batch.RequestURI, api.BatchRoute)
	requests := make([]*http.Request, calls.Len())
	for i, call := range calls.Elements() {
		r := batch.WithContext(ctx)
		r.Method, r.URL, r.Header, r.Body, r.ContentLength, r.TransferEncoding = "", nil, maps.Clone(header), http.NoBody, 0, nil
		r.Form, r.PostForm = nil, nil
		err = parseBatchCall(call, r)
		if err != nil {
			return nil, fmt.Errorf("call %d: %w", i, err)
		}
		r.RequestURI, requests[i] = prefix+r.RequestURI, r
	}
	return requests, nil
}

// parseBatchCall sets the fields of r that call states.
func parseBatchCall(call tree.Value, r *http.Request) (err error) {
	if call.Kind() != tree.Object {
		return invalid("expected an object, got %v", call.Kind())
	}
	for name, value := range call.Members() {
		text := value.Str()
		switch header := batchHeaders[name]; {
		case header != "":
			r.Header[header] = []string{text}
		case name == "method":
			r.Method = text
		case name == "url":
			r.RequestURI = text
			r.URL, err = url.ParseRequestURI(text)
		case name == "body":
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
		default:
			return invalid("%s", errtext.UnknownField(name, batchCallFields))
		}
		if value.Kind() != tree.String {
			return invalid("%s: expected a string, got %v", name, value.Kind())
		}
	}
	switch {
	case r.Method == "":
		return invalid(`"method" is missing`)
	case err != nil || r.URL == nil || r.RequestURI[0] != '/':
		return invalid(`"url" must be a path with optional parameters, such as /v1/state/users/anna?merge=true`)
	}
	return nil
}
