package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/fakehttp"
)

// pipedClient returns a client whose one node streams what is written to the
// pipe.
func pipedClient() (*Client, *io.PipeWriter) {
	reader, writer := io.Pipe()
	transport := fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		go func() {
			<-r.Context().Done()
			reader.CloseWithError(r.Context().Err())
		}()
		return &http.Response{StatusCode: http.StatusOK, Body: reader}, nil
	})
	return &Client{route: &route{probed: true}, bases: []string{"http://n"}, timeout: time.Second, http: &http.Client{Transport: transport}}, writer
}

func TestIdleStreamTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, writer := pipedClient()
		go func() {
			for range 4 {
				io.WriteString(writer, ": keep-alive\n\n")
				time.Sleep(streamIdleTimeout - time.Second)
			}
			io.WriteString(writer, resultEvent(1, "1"))
		}()
		begin := time.Now()
		var events int
		last := nodes.stream(t.Context(), "http://n", request{}, func(e event) bool {
			if e.Revision == 1 {
				events++
			}
			return true
		})
		if events != 1 || !errors.Is(last, errIdleTimeout) {
			t.Errorf("%d events and then %v, want one event and errIdleTimeout", events, last)
		}
		if took, want := time.Since(begin), 4*(streamIdleTimeout-time.Second)+streamIdleTimeout; took != want {
			t.Errorf("the stream was given up after %v, want %v", took, want)
		}
	})
}

func TestStreamStartTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := pipedClient()
		begin := time.Now()
		err := nodes.stream(t.Context(), "http://n", request{}, nil)
		if want := nodes.timeout + responseGrace; !errors.Is(err, errIdleTimeout) || time.Since(begin) != want {
			t.Errorf("after %v: %v, want errIdleTimeout after %v", time.Since(begin), err, want)
		}
	})
}

// streams holds the bodies of each host's successive streams. After the last one, the host refuses
// connections.
type streams map[string][]string

// watched runs a watch over s, and returns its results, its requests and its final error.
func (s streams) watched(t *testing.T, query url.Values, hosts ...string) (results []string, asked []string, ended error) {
	nodes := &Client{route: &route{probed: true}, timeout: time.Second, http: &http.Client{Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		asked = append(asked, r.Host+" from "+r.Header.Get("Last-Event-ID"))
		texts := s[r.Host]
		if len(texts) == 0 {
			return nil, errors.New("connection refused")
		}
		s[r.Host] = texts[1:]
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(texts[0]))}, nil
	})}}
	for _, host := range hosts {
		nodes.bases = append(nodes.bases, "http://"+host)
	}
	for event, err := range nodes.watch(t.Context(), request{caller: "Watch", query: query}, nil) {
		if ended = err; err == nil {
			result := fmt.Sprintf("%d: %s", event.Revision, event.Result)
			if event.Reset {
				result += ", reset"
			}
			results = append(results, result)
		}
	}
	return results, asked, ended
}

// mark encodes an event without a result.
func mark(name string, revision int) string {
	return fmt.Sprintf("event: %s\nid: %d\ndata: {\"revision\":%d}\n\n", name, revision, revision)
}

// reset encodes an event before which changes may have been missed.
func reset(revision int, result string) string {
	return strings.Replace(resultEvent(revision, result), "}\n", `,"reset":true}`+"\n", 1)
}

func TestWatchSurvivesStreamsThatBreak(t *testing.T) {
	tests := []struct {
		name           string
		query          url.Values
		nodes          streams
		hosts          []string
		results, asked []string
	}{
		{"by going on with the next address, without what was seen already", nil,
			streams{"a": {resultEvent(3, "1") + resultEvent(5, "2")}, "b": {resultEvent(4, "1") + resultEvent(5, "2") + resultEvent(6, "2") + resultEvent(7, "3")}},
			[]string{"a", "b"}, []string{"3: 1", "5: 2", "7: 3"},
			[]string{"a from ", "b from 5", "a from 7", "b from 7"}},
		{"by asking the only address again", nil,
			streams{"a": {resultEvent(3, "1"), resultEvent(3, "1"), resultEvent(4, "null"), resultEvent(5, "1")}},
			[]string{"a"}, []string{"3: 1", "4: null", "5: 1"},
			[]string{"a from ", "a from 3", "a from 3", "a from 4", "a from 5"}},
		{"by passing over an address where nobody is", nil,
			streams{"b": {resultEvent(1, "1")}},
			[]string{"a", "b"}, []string{"1: 1"}, []string{"a from ", "b from ", "a from 1", "b from 1"}},
		{"until no address brings anything", nil,
			streams{"a": {"", ": keep-alive\n\n"}},
			[]string{"a"}, nil, []string{"a from "}},
		{"by going on from a mark, which is no result", nil,
			streams{"a": {resultEvent(3, "1") + mark("synced", 4) + mark("progress", 9)}, "b": {mark("synced", 11) + resultEvent(12, "2")}},
			[]string{"a", "b"}, []string{"3: 1", "12: 2"},
			[]string{"a from ", "b from 9", "a from 12", "b from 12"}},
		{"by going on from the very beginning", nil,
			streams{"a": {resultEvent(0, "null")}, "b": {resultEvent(1, "1")}},
			[]string{"a", "b"}, []string{"0: null", "1: 1"},
			[]string{"a from ", "b from 0", "a from 1", "b from 1"}},
		{"without delivering one result twice, even if there were others between", nil,
			streams{"a": {resultEvent(3, "1")}, "b": {reset(9, "1")}},
			[]string{"a", "b"}, []string{"3: 1"}, []string{"a from ", "b from 3", "a from 9", "b from 9"}},
		{"by saying that changes may have been missed, if each is to be delivered", url.Values{"every": {"true"}},
			streams{"a": {resultEvent(3, "1")}, "b": {reset(9, "1")}},
			[]string{"a", "b"}, []string{"3: 1", "9: 1, reset"}, []string{"a from ", "b from 3", "a from 9", "b from 9"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				results, asked, ended := test.nodes.watched(t, test.query, test.hosts...)
				if len(results) > 0 { // further rounds follow until the timeout
					asked = asked[:min(len(asked), len(test.asked))]
				}
				if !slices.Equal(results, test.results) || !slices.Equal(asked, test.asked) {
					t.Errorf("results %q after asking %q,\nwant    %q after        %q", results, asked, test.results, test.asked)
				}
				if !errors.Is(ended, ErrNotSent) && !errors.Is(ended, ErrResponseLost) {
					t.Errorf("the watch ended with %v", ended)
				}
			})
		})
	}
}

func TestRunningWatchReconnectsForTheTimeout(t *testing.T) {
	for down, want := range map[time.Duration][]uint64{50 * time.Second: {3, 9}, time.Hour: {3}} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			nodes := &Client{bases: []string{"http://a", "http://b"}, route: &route{probed: true}, timeout: time.Minute}
			nodes.http = &http.Client{Transport: fakehttp.Func(func(*http.Request) (*http.Response, error) {
				body := resultEvent(3, "1")
				if since := time.Since(start); since > down {
					body = resultEvent(9, "2")
				} else if since > 0 {
					return nil, errors.New("connection refused")
				}
				return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
			})}
			var got []uint64
			for event, err := range nodes.Watch(t.Context(), nil) {
				if err != nil {
					break
				}
				if got = append(got, event.Revision); len(got) == 2 {
					break
				}
			}
			if took := time.Since(start).Round(5 * time.Second); !slices.Equal(got, want) || took != min(down, time.Minute) {
				t.Errorf("down for %v: revisions %v after %v, want %v", down, got, took, want)
			}
		})
	}
}

func TestEndedWatchRetriesBusyNodesWithBackoff(t *testing.T) {
	for _, test := range []struct {
		busyFor time.Duration
		want    []uint64
	}{{8 * time.Second, []uint64{3, 9}}, {time.Hour, []uint64{3}}} {
		synctest.Test(t, func(t *testing.T) {
			start, requests := time.Now(), 0
			nodes := &Client{bases: []string{"http://a"}, route: &route{probed: true}, timeout: 20 * time.Second}
			nodes.http = &http.Client{Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				status, body := http.StatusOK, resultEvent(3, "1")
				if requests++; requests > 1 && r.Header.Get("Last-Event-ID") != "3" {
					t.Errorf("request %d resumes from %q", requests, r.Header.Get("Last-Event-ID"))
				} else if time.Since(start) > test.busyFor {
					body = resultEvent(9, "2")
				} else if requests > 1 {
					status, body = http.StatusTooManyRequests, `{"code":"busy","error":"no memory"}`
				}
				return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
			})}
			var got []uint64
			for event, err := range nodes.Watch(t.Context(), nil) {
				if err != nil {
					if !errors.Is(err, ErrBusy) {
						t.Error(err)
					}
				} else if got = append(got, event.Revision); len(got) == 2 {
					break
				}
			}
			if !slices.Equal(got, test.want) || requests > 15 {
				t.Errorf("revisions %v after %d requests, want %v", got, requests, test.want)
			}
		})
	}
}

func TestEventsAreReadAsSpecified(t *testing.T) {
	tests := []struct {
		name, text string
		revisions  []uint64
	}{
		{"one event", "data: {\"revision\":1}\n\n", []uint64{1}},
		{"data on several lines", "data: {\"revision\":\ndata: 2}\n\n", []uint64{2}},
		{"no space after the colon", "data:{\"revision\":3}\n\n", []uint64{3}},
		{"carriage returns", "id: 4\r\ndata: {\"revision\":4}\r\n\r\n", []uint64{4}},
		{"comments and unknown fields", ": hello\nretry: 5\n\nfoo: x\ndata: {\"revision\":5}\n\n", []uint64{5}},
		{"an event that has the usual name", "event: message\ndata: {\"revision\":6}\n\n", []uint64{6}},
		{"events of unknown names", "event: news\ndata: {\"revision\":7}\n\ndata: {\"revision\":8}\n\n", []uint64{8}},
		{"a name without data", "event: news\n\ndata: {\"revision\":9}\n\n", []uint64{9}},
		{"an event that was cut off", "data: {\"revision\":1}\n\ndata: {\"revision\":2}\n", []uint64{1}},
		{"nothing", "", nil},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var revisions []uint64
			for event, err := range readEvents(strings.NewReader(test.text)) {
				if err != nil {
					if err != io.EOF {
						t.Errorf("the stream ended with %v, want EOF", err)
					}
					break
				}
				revisions = append(revisions, event.Revision)
			}
			if len(revisions) != len(test.revisions) || (len(revisions) > 0 && revisions[0] != test.revisions[0]) {
				t.Errorf("revisions %v, want %v", revisions, test.revisions)
			}
		})
	}
}

func TestLineBeyondTheLimitIsRejected(t *testing.T) {
	for _, test := range []struct {
		name  string
		limit int
		ok    bool
	}{{"at the limit", 5001, true}, {"beyond the limit", 5000, false}} {
		t.Run(test.name, func(t *testing.T) {
			line, err := readLine(bufio.NewReader(strings.NewReader(strings.Repeat("x", 5000)+"\n")), test.limit)
			if (err == nil) != test.ok || errors.Is(err, ErrTooLarge) == test.ok || (test.ok && len(line) != 5000) {
				t.Errorf("read %d bytes, error %v", len(line), err)
			}
		})
	}
}

// FuzzReadEvents checks that the reader never panics, and yields nothing after an error.
func FuzzReadEvents(f *testing.F) {
	for _, seed := range []string{resultEvent(1, "1"), mark("synced", 2), "event: x\n\n", "data: 1\n\ndata: {}\n\n", "data\n\n", ":\n", "data: {\"exists\":false}\r\n\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ended := false
		for _, err := range readEvents(strings.NewReader(text)) {
			if ended {
				t.Fatal("something came after the error that ends a stream")
			}
			ended = err != nil
		}
		if !ended {
			t.Error("the stream did not end with an error")
		}
	})
}

// resultEvent encodes a watch event as a node sends it.
func resultEvent(revision int, result string) string {
	exists := "true"
	if result == "null" {
		exists = "false"
	}
	return fmt.Sprintf("id: %d\ndata: {\"revision\":%d,\"result\":%s,\"exists\":%s}\n\n", revision, revision, result, exists)
}
