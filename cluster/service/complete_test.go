package service_test

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestShutdownAbortsOnlyAResponseThatWasCut(t *testing.T) {
	const aborted = "aborted"
	for name, c := range map[string]struct {
		header        http.Header
		before, after string
		want          string
	}{
		"an empty result":                  {nil, "", "[]", aborted},
		"a result after keep-alives":       {nil, "\n \n", "[]", aborted},
		"all of the declared length":       {http.Header{"Content-Length": {"4"}}, "1\n", "2\n", "1\n2\n"},
		"the declared length beforehand":   {http.Header{"Content-Length": {"2"}}, "1\n", "", "1\n"},
		"a declared length of 0":           {http.Header{"Content-Length": {"0"}}, "", "", ""},
		"a part of the declared length":    {http.Header{"Content-Length": {"4"}}, "", "1\n", aborted},
		"nothing":                          {nil, "", "", aborted},
		"only keep-alives":                 {nil, "\n", "\n", aborted},
		"an export with one more row":      {nil, "1\n", "2\n", aborted},
		"an export that closes its array":  {http.Header{"Content-Type": {"application/json"}}, "[1", "]", aborted},
		"the frame of a compressor":        {http.Header{"Content-Encoding": {"br"}}, "", ";", aborted},
		"a download that empties a buffer": {http.Header{"Content-Disposition": {"attachment"}}, "", "1\n", aborted},
	} {
		for method, write := range map[string]func(io.Writer, string){
			"Write":       func(w io.Writer, text string) { w.Write([]byte(text)) },
			"WriteString": func(w io.Writer, text string) { io.WriteString(w, text) },
			"ReadFrom":    func(w io.Writer, text string) { w.(io.ReaderFrom).ReadFrom(strings.NewReader(text)) },
		} {
			synctest.Test(t, func(t *testing.T) {
				handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					maps.Copy(w.Header(), c.header)
					write(w, c.before)
					<-r.Context().Done()
					write(w, c.after)
				})
				r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: handler}}, nil)
				time.AfterFunc(time.Second, r.stop)
				got := r.get("/")
				if complete := strings.HasSuffix(got, "<nil>"); complete != (c.want != aborted) || complete && got != "200 "+c.want+"<nil>" {
					t.Errorf("%s, by %s: got %q, want %q", name, method, got, c.want)
				}
				<-r.done
			})
		}
	}
}

func TestShutdownAbortsAPartialExportFromABuffer(t *testing.T) {
	export := func(w io.Writer, r *http.Request, width int) {
		rows := csv.NewWriter(w)
		defer rows.Flush()
		for i := 0; i < 100 && r.Context().Err() == nil; i++ {
			rows.Write([]string{strings.Repeat("x", width)})
			time.Sleep(100 * time.Millisecond)
		}
	}
	measured := func(w http.ResponseWriter, r *http.Request, width int) []byte {
		var body bytes.Buffer
		export(&body, r, width)
		w.Header().Set("Content-Length", fmt.Sprint(body.Len()))
		return body.Bytes()
	}
	for _, width := range []int{1, 1000} { // the larger body bypasses the server's buffers
		for name, handler := range map[string]http.HandlerFunc{
			"no length": func(w http.ResponseWriter, r *http.Request) { export(w, r, width) },
			"Write":     func(w http.ResponseWriter, r *http.Request) { w.Write(measured(w, r, width)) },
			"ReadFrom and Flush": func(w http.ResponseWriter, r *http.Request) {
				w.(io.ReaderFrom).ReadFrom(bytes.NewReader(measured(w, r, width)))
				w.(http.Flusher).Flush()
			},
			"ServeContent": func(w http.ResponseWriter, r *http.Request) {
				http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(measured(w, r, width)))
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: handler}}, nil)
				time.AfterFunc(time.Second, r.stop)
				if got := r.get("/"); strings.HasSuffix(got, "<nil>") {
					t.Errorf("%s, width %d: got %d of 100 rows and no error", name, width, strings.Count(got, "\n"))
				}
				<-r.done
			})
		}
	}
}

func TestShutdownAbortsACopyThatItHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rows, source := io.Pipe()
			go io.WriteString(source, "1\n")
			context.AfterFunc(r.Context(), func() { source.Close() })
			io.Copy(w, rows)
		})
		r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: handler}}, nil)
		time.AfterFunc(time.Second, r.stop)
		if got := r.get("/"); !strings.HasSuffix(got, "EOF") {
			t.Errorf("got %q, want an error", got)
		}
		<-r.done
	})
}

func TestLongPollThatEndsWithTheServerDoesNotDelayTheShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closing := make(chan struct{})
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-closing:
				io.WriteString(w, "[]")
			case <-r.Context().Done():
			}
		})}
		server.RegisterOnShutdown(func() { close(closing) })
		r := run(t, cluster.Config{Dev: true}, service.Options{Server: server}, nil)
		response := make(chan string, 1)
		go func() { response <- r.get("/") }()
		time.Sleep(5 * time.Second)
		r.stopWithin(100 * time.Millisecond)
		if got := <-response; got != "200 []<nil>" {
			t.Errorf("got %q, want an empty result", got)
		}
	})
}

func TestShutdownCompletesCouchDBFeeds(t *testing.T) {
	detach := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(context.WithoutCancel(r.Context())))
		})
	}
	for _, feed := range []string{"longpoll", "longpoll&heartbeat=1000", "continuous"} {
		for _, middleware := range []func(http.Handler) http.Handler{nil, detach} {
			synctest.Test(t, func(t *testing.T) {
				r := run(t, cluster.Config{Dev: true}, service.Options{Middleware: middleware}, func(s *service.Service) error {
					s.Mux.Handle("/couch/", http.StripPrefix("/couch", couch.Handler(s.Node, couch.Config{Authorize: policy.Everyone})))
					_, err := s.Node.Put(s.Context(), tree.Path{"db", "a"}, map[string]int{"n": 1})
					return err
				})
				response := make(chan string, 1)
				go func() { response <- r.get("/couch/db/_changes?since=now&feed=" + feed) }()
				time.Sleep(5 * time.Second)
				r.stopWithin(100 * time.Millisecond)
				got := <-response
				var end struct {
					Sequence any `json:"last_seq"`
				}
				body, complete := strings.CutSuffix(strings.TrimPrefix(got, "200 "), "<nil>")
				if err := json.Unmarshal([]byte(body), &end); !complete || err != nil || end.Sequence == nil {
					t.Errorf("feed=%s: %q", feed, got)
				}
			})
		}
	}
}

// slowWriter stands for a client on a slow link.
type slowWriter struct{ http.ResponseWriter }

func (w slowWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * 10 * time.Microsecond)
	return w.ResponseWriter.Write(p)
}

func TestShutdownDrainsACouchDBLongPollThatIsSendingItsResult(t *testing.T) {
	for _, detached := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			slow := func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if detached {
						r = r.WithContext(context.WithoutCancel(r.Context()))
					}
					next.ServeHTTP(slowWriter{w}, r)
				})
			}
			nodes := make(chan *cluster.Node, 1)
			r := run(t, cluster.Config{Dev: true}, service.Options{Middleware: slow}, func(s *service.Service) error {
				s.Mux.Handle("/couch/", http.StripPrefix("/couch", couch.Handler(s.Node, couch.Config{Authorize: policy.Everyone})))
				_, err := s.Node.Put(s.Context(), tree.Path{"db", "a"}, map[string]int{"n": 1})
				nodes <- s.Node
				return err
			})
			node, response := <-nodes, make(chan string, 1)
			go func() { response <- r.get("/couch/db/_changes?since=now&feed=longpoll&include_docs=true") }()
			time.Sleep(5 * time.Second)
			var documents []string
			for i := range 300 { // 3 s on that link
				documents = append(documents, fmt.Sprintf(`{"_id":"%d","text":"%0900d"}`, i, 0))
			}
			write, written := httptest.NewRequest("POST", "/db/_bulk_docs", strings.NewReader(`{"docs":[`+strings.Join(documents, ",")+`]}`)), httptest.NewRecorder()
			write.Header.Set("Content-Type", "application/json")
			if couch.Handler(node, couch.Config{Authorize: policy.Everyone}).ServeHTTP(written, write); written.Code != http.StatusCreated {
				t.Fatal(written.Body)
			}
			time.Sleep(100 * time.Millisecond)
			r.stopWithin(5 * time.Second)
			var feed struct{ Results []any }
			body, complete := strings.CutSuffix(strings.TrimPrefix(<-response, "200 "), "<nil>")
			if err := json.Unmarshal([]byte(body), &feed); !complete || err != nil || len(feed.Results) != len(documents) {
				t.Errorf("got %d changes and the error %v; the response ends with %q", len(feed.Results), err, body[max(0, len(body)-100):])
			}
		})
	}
}

func TestDefaultServeMuxIsNotServed(t *testing.T) {
	defer func(original *http.ServeMux) { http.DefaultServeMux = original }(http.DefaultServeMux)
	http.DefaultServeMux = http.NewServeMux()
	http.Handle("/debug/secret", respondAfter(0, 200))
	synctest.Test(t, func(t *testing.T) {
		for handler, want := range map[http.Handler]string{nil: "404", http.DefaultServeMux: "200 own"} {
			r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: handler}}, nil)
			r.expect("/debug/secret", want)
			r.stopWithin(time.Second)
		}
	})
}
