package requestparse

import (
	"fmt"
	"math"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// BatchHeaders maps the fields of an api.BatchCall to the headers that they stand for. A call can set no other
// header, because middleware may have put the caller's identity there.
var BatchHeaders = map[string]string{"idempotency_key": api.KeyHeader, "if_match": "If-Match", "if_none_match": "If-None-Match"}

var (
	batchFields     = []string{"calls", "idempotency_key", "retry_since", "first_since", "skip"}
	batchCallFields = []string{"method", "url", "idempotency_key", "if_match", "if_none_match", "body"}
)

// BatchBody is the parsed body of a batch.
type BatchBody struct {
	api.Batch
	// Headers has the headers that each call sets. Unlike the fields of a call, it distinguishes an empty value from none.
	Headers []http.Header
}

// Batch parses an api.Batch.
func Batch(body []byte) (*BatchBody, error) {
	parsed, err := tree.ParseJSON(body)
	if err != nil {
		return nil, textfile.LocateJSONError(body, err)
	}
	calls, _ := parsed.Get("calls")
	_, keyed := parsed.Get("idempotency_key")
	switch {
	case parsed.Kind() != tree.Object || calls.Kind() != tree.Array || calls.Len() == 0 && !keyed:
		return nil, Invalid(`expected an object whose field "calls" is an array of at least one call`)
	case calls.Len() > api.MaxBatchCalls:
		return nil, fmt.Errorf("%w: the batch has %d calls, the limit is %d", cluster.ErrTooLarge, calls.Len(), api.MaxBatchCalls)
	}
	b := &BatchBody{Calls: make([]api.BatchCall, calls.Len()), Headers: make([]http.Header, calls.Len())}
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
func (b *BatchBody) setField(name string, value tree.Value, keyed bool) error {
	isBelow := func(v tree.Value, limit int64) bool { return v.Kind() == tree.Int && v.Int() >= 0 && v.Int() < limit }
	switch name {
	case "calls":
	case "idempotency_key":
		b.IdempotencyKey = value.Str()
		if value.Kind() != tree.String || b.IdempotencyKey == "" || len(b.IdempotencyKey) > MaxKeyBytes {
			return Invalid("%s: expected a string of 1 to %d bytes", name, MaxKeyBytes)
		}
	case "retry_since", "first_since":
		switch {
		case !keyed:
			return Invalid(`%s needs the field "idempotency_key"`, name)
		case !isBelow(value, math.MaxInt64):
			return Invalid("%s %.40s is not a revision", name, value)
		case name == "retry_since":
			b.RetrySince = new(uint64(value.Int()))
		default:
			b.FirstSince = new(uint64(value.Int()))
		}
	case "skip":
		if value.Kind() != tree.Array || value.Len() > len(b.Calls) {
			return Invalid("%s: expected an array with at most one index for each call", name)
		}
		for _, index := range value.Elements() {
			if !isBelow(index, int64(len(b.Calls))) {
				return Invalid("%s: %.40s is not the index of a call", name, index)
			}
			b.Skip = append(b.Skip, int(index.Int()))
		}
	default:
		return Invalid("%s", errtext.UnknownField(name, batchFields))
	}
	return nil
}

// setCall parses the call with the index i.
func (b *BatchBody) setCall(i int, parsed tree.Value) error {
	if parsed.Kind() != tree.Object {
		return Invalid("expected an object, got %v", parsed.Kind())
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
			return Invalid("%s", errtext.UnknownField(name, batchCallFields))
		}
		if value.Kind() != tree.String {
			return Invalid("%s: expected a string, got %v", name, value.Kind())
		}
		if header := BatchHeaders[name]; header != "" {
			if b.Headers[i] == nil {
				b.Headers[i] = http.Header{}
			}
			b.Headers[i][header] = []string{value.Str()}
		}
	}
	switch {
	case call.Method == "":
		return Invalid(`"method" is missing`)
	case b.IdempotencyKey != "" && (call.Method == http.MethodGet || b.Headers[i][api.KeyHeader] != nil):
		return Invalid("a batch with an idempotency_key can carry only writes that have none of their own")
	}
	return nil
}

// MaxKeyBytes is the length of the longest idempotency key.
const MaxKeyBytes = 255
