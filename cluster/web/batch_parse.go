package web

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// batchHeaders maps the fields of an api.BatchCall to the headers that they stand for. A call can set no other
// header, because middleware may have put the caller's identity there.
var batchHeaders = map[string]string{"idempotency_key": api.KeyHeader, "if_match": "If-Match", "if_none_match": "If-None-Match"}

var (
	batchFields     = []string{"calls", "idempotency_key", "retry_since", "first_since", "skip"}
	batchCallFields = []string{"method", "url", "idempotency_key", "if_match", "if_none_match", "body"}
)

// batchBody is the parsed body of a batch.
type batchBody struct {
	api.Batch
	// headers has the headers that each call sets. Unlike the fields of a call, it distinguishes an empty value from none.
	headers []http.Header
}

// parseBatch parses an api.Batch.
func parseBatch(body []byte) (*batchBody, error) {
	parsed, err := tree.ParseJSON(body)
	if err != nil {
		return nil, textfile.LocateJSONError(body, err)
	}
	calls, _ := parsed.Get("calls")
	_, keyed := parsed.Get("idempotency_key")
	switch {
	case parsed.Kind() != tree.Object || calls.Kind() != tree.Array || calls.Len() == 0 && !keyed:
		return nil, invalid(`expected an object whose field "calls" is an array of at least one call`)
	case calls.Len() > api.MaxBatchCalls:
		return nil, fmt.Errorf("%w: the batch has %d calls, the limit is %d", cluster.ErrTooLarge, calls.Len(), api.MaxBatchCalls)
	}
	b := &batchBody{Calls: make([]api.BatchCall, calls.Len()), headers: make([]http.Header, calls.Len())}
	for name, value := range parsed.Members() {
		err = b.setField(name, value, keyed)
		if err != nil {
			return nil, err
		}
	}
	for i, call := range calls.Elements() {
		err = b.setCall(i, call)
		if err != nil {
			return nil, fmt.Errorf("call %d: %w", i, err)
		}
	}
	return b, nil
}

// setField parses a field of the batch, other than its calls.
func (b *batchBody) setField(name string, value tree.Value, keyed bool) error {
	isBelow := func(v tree.Value, limit int64) bool { return v.Kind() == tree.Int && v.Int() >= 0 && v.Int() < limit }
	switch name {
	case "calls":
	case "idempotency_key":
		b.IdempotencyKey = value.Str()
		if value.Kind() != tree.String || b.IdempotencyKey == "" || len(b.IdempotencyKey) > maxKeyBytes {
			return invalid("%s: expected a string of 1 to %d bytes", name, maxKeyBytes)
		}
	case "retry_since", "first_since":
		switch {
		case !keyed:
			return invalid(`%s needs the field "idempotency_key"`, name)
		case !isBelow(value, math.MaxInt64):
			return invalid("%s %.40s is not a revision", name, value)
		case name == "retry_since":
			b.RetrySince = new(uint64(value.Int()))
		default:
			b.FirstSince = new(uint64(value.Int()))
		}
	case "skip":
		if value.Kind() != tree.Array || value.Len() > len(b.Calls) {
			return invalid("%s: expected an array with at most one index for each call", name)
		}
		for _, index := range value.Elements() {
			if !isBelow(index, int64(len(b.Calls))) {
				return invalid("%s: %.40s is not the index of a call", name, index)
			}
			b.Skip = append(b.Skip, int(index.Int()))
		}
	default:
		return invalid("%s", errtext.UnknownField(name, batchFields))
	}
	return nil
}

// setCall parses the call with the index i.
func (b *batchBody) setCall(i int, parsed tree.Value) error {
	if parsed.Kind() != tree.Object {
		return invalid("expected an object, got %v", parsed.Kind())
	}
	call := &b.Calls[i]
	for name, value := range parsed.Members() {
		switch text := value.Str(); name {
		case "method":
			call.Method = text
		case "url":
			call.URL = text
		case "body":
			call.Body = text
		case "idempotency_key":
			call.IdempotencyKey = text
		case "if_match":
			call.IfMatch = text
		case "if_none_match":
			call.IfNoneMatch = text
		default:
			return invalid("%s", errtext.UnknownField(name, batchCallFields))
		}
		if value.Kind() != tree.String {
			return invalid("%s: expected a string, got %v", name, value.Kind())
		}
		if header := batchHeaders[name]; header != "" {
			if b.headers[i] == nil {
				b.headers[i] = http.Header{}
			}
			b.headers[i][header] = []string{value.Str()}
		}
	}
	switch {
	case call.Method == "":
		return invalid(`"method" is missing`)
	case b.IdempotencyKey != "" && (call.Method == http.MethodGet || b.headers[i][api.KeyHeader] != nil):
		return invalid("a batch with an idempotency_key can carry only writes that have none of their own")
	}
	return nil
}

// calls returns the calls that are not skipped, as the requests that they would have been by themselves.
// Those have the context ctx, and all else that a call does not state is that of batch.
func (b *batchBody) calls(ctx context.Context, batch *http.Request) ([]batchedCall, error) {
	header := batch.Header.Clone()
	header.Del("Content-Length")
	prefix, _, _ := strings.Cut(batch.RequestURI, api.BatchRoute)
	owner := callerOf(batch)
	calls := make([]batchedCall, 0, len(b.Calls))
	for i, stated := range b.Calls {
		target, err := url.ParseRequestURI(stated.URL)
		if err != nil || stated.URL[0] != '/' {
			return nil, fmt.Errorf("call %d: %w", i, invalid(`"url" must be a path with optional parameters, such as /v1/state/users/anna?merge=true`))
		}
		if slices.Contains(b.Skip, i) {
			continue
		}
		call, own := batchedCall{index: i, text: stated.Body}, ctx
		if b.IdempotencyKey != "" {
			call.key = b.keyOf(i, owner)
			own = idempotency.NewContext(ctx, new(call.key))
		}
		r := batch.WithContext(own)
		r.Method, r.URL, r.RequestURI, r.Header = stated.Method, target, prefix+stated.URL, maps.Clone(header)
		r.Body, r.ContentLength, r.TransferEncoding, r.Form, r.PostForm = http.NoBody, int64(len(stated.Body)), nil, nil, nil
		maps.Copy(r.Header, b.headers[i])
		if stated.Body != "" {
			r.Body = io.NopCloser(strings.NewReader(stated.Body))
		}
		call.request = r
		calls = append(calls, call)
	}
	return calls, nil
}
