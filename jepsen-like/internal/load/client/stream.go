package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

const (
	// streamProgress is the interval at which an idle watch is asked to send progress events.
	streamProgress = time.Second
	// idleTimeout is how long a stream may be idle. A node that sends no progress events is
	// paused or cut off.
	idleTimeout = 3 * time.Second
)

// The names of the events that have no result.
const (
	SyncedEvent   = "synced"
	ProgressEvent = "progress"
	ErrorEvent    = "error"
)

// Event is one event of a watch, as the HTTP API defines it.
type Event struct {
	// Name is empty for an event with a result or with changes.
	Name     string           `json:"-"`
	Revision uint64           `json:"revision"`
	Result   json.RawMessage  `json:"result"`
	Exists   bool             `json:"exists"`
	Synced   bool             `json:"synced"`
	Reset    bool             `json:"reset"`
	Reasons  []string         `json:"reasons"`
	Expelled []Expelled       `json:"expelled"`
	Changes  []history.Change `json:"changes"`
	// Code is the error code with which the node ends the stream.
	Code string `json:"code"`
}

// Expelled is an item that was deleted automatically.
type Expelled struct {
	Path     string `json:"path"`
	Revision uint64 `json:"revision"`
	Reason   string `json:"reason"`
}

// Stream is an open watch. Create one with Watch, and close it. Only Close may be called
// concurrently.
type Stream struct {
	body   io.ReadCloser
	lines  *bufio.Reader
	cancel context.CancelFunc
	// idle ends an idle stream. It may be nil.
	idle *time.Timer
}

// ErrForgotten means that a watch that must skip no change cannot resume, because the node no
// longer has the changes after its revision. The watch can start from scratch.
var ErrForgotten = errors.New("the node no longer has the changes to resume from")

// errIdle is the cause with which an idle stream ends.
var errIdle = errors.New("the stream timed out")

// Watch opens a watch on a node with parameters such as query and every. since is the revision of
// the last event that the caller received from any node, or 0. The stream ends when ctx is done or
// nothing arrives for 3 s.
func (c *Client) Watch(ctx context.Context, node string, parameters url.Values, since uint64) (*Stream, error) {
	m := jsonMessage(http.MethodGet, "/v1/watch", url.Values{"progress": {streamProgress.String()}}, nil)
	maps.Copy(m.Query, parameters)
	if since > 0 {
		m.Header.Set("Last-Event-ID", strconv.FormatUint(since, 10))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	s := &Stream{
		cancel: func() { cancel(nil) },
		idle:   time.AfterFunc(idleTimeout, func() { cancel(errIdle) }),
	}
	response, err := c.open(ctx, node, m)
	if err != nil {
		s.end()
		return nil, err
	}
	s.body, s.lines = response.Body, bufio.NewReader(response.Body)
	if response.StatusCode != http.StatusOK {
		defer s.Close()
		text, err := io.ReadAll(response.Body)
		if response.StatusCode == http.StatusGone {
			err = errors.Join(ErrForgotten, err)
		}
		return nil, errors.Join(unexpected(response.StatusCode, text), err)
	}
	return s, nil
}

// Next waits for the next event. It returns io.EOF if the node ended the stream.
func (s *Stream) Next() (Event, error) {
	name, data, err := s.NextRaw()
	if err != nil {
		return Event{}, err
	}
	return ParseEvent(name, data)
}

// ParseEvent decodes what NextRaw returned. The error matches ErrUnexpected.
func ParseEvent(name string, data []byte) (Event, error) {
	event := Event{Name: name}
	if err := json.Unmarshal(data, &event); err != nil {
		return Event{}, fmt.Errorf("%w: event %.300s: %w", ErrUnexpected, data, err)
	}
	return event, nil
}

// NextRaw is like Next, but returns the event's name and its undecoded data.
func (s *Stream) NextRaw() (name string, data []byte, err error) {
	for {
		line, err := s.lines.ReadBytes('\n')
		if err != nil {
			return "", nil, err
		}
		if s.idle != nil {
			s.idle.Reset(idleTimeout)
		}
		field, value, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(": "))
		switch {
		case string(field) == "event":
			name = string(value)
		case string(field) == "data":
			data = value
		case len(line) == 1 && data != nil:
			return name, data, nil
		}
	}
}

// Close ends the stream and unblocks Next.
func (s *Stream) Close() {
	s.end()
	_ = s.body.Close() // the rest of the stream is not needed
}

func (s *Stream) end() {
	if s.idle != nil {
		s.idle.Stop()
	}
	s.cancel()
}

// Query returns the current result of a watch's query and path. It waits until the node responds or
// ctx is done.
func (c *Client) Query(ctx context.Context, node string, parameters url.Values) (Event, error) {
	body := map[string]any{}
	if query := parameters.Get("query"); query != "" {
		body["query"] = json.RawMessage(query)
	}
	if path := parameters.Get("path"); path != "" {
		body["path"] = path
	}
	text, err := json.Marshal(body)
	if err != nil {
		return Event{}, err
	}
	status, answer, err := c.send(ctx, http.MethodPost, node, "/v1/query", nil, text)
	if err != nil {
		return Event{}, err
	}
	var event Event
	return event, decode(status, answer, &event)
}
