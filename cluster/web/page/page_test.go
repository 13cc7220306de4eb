package page_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
)

// elsewhere handles the requests that the page passes on.
var elsewhere = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })

func ask(t *testing.T, handler http.Handler, method, target string, header http.Header) (*http.Response, string) {
	t.Helper()
	request := httptest.NewRequestWithContext(t.Context(), method, target, nil)
	request.Header = header
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	response := recorder.Result()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(body)
}

// sources returns the page's files by URL path.
func sources(t *testing.T) map[string]string {
	t.Helper()
	names, err := filepath.Glob("files/*")
	if err != nil || len(names) < 10 {
		t.Fatalf("%d files, error %v", len(names), err)
	}
	texts := map[string]string{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts["/page/"+filepath.Base(name)] = string(text)
	}
	texts["/"] = texts["/page/index.html"]
	delete(texts, "/page/index.html")
	return texts
}

func TestHeadersKeepOthersOut(t *testing.T) {
	handler := page.Handler(elsewhere, page.Config{})
	types := map[string]string{"": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml"}
	for path, text := range sources(t) {
		response, body := ask(t, handler, "GET", path, nil)
		if response.StatusCode != http.StatusOK || body != text {
			t.Errorf("%s: status %d, %d bytes of %d", path, response.StatusCode, len(body), len(text))
		}
		for name, want := range map[string]string{
			"Content-Type": types[filepath.Ext(path)], "X-Frame-Options": "DENY", "X-Content-Type-Options": "nosniff",
			"Referrer-Policy": "no-referrer", "Cache-Control": "no-cache",
		} {
			if got := response.Header.Get(name); got != want {
				t.Errorf("%s: %s is %q, want %q", path, name, got, want)
			}
		}
		for _, rule := range []string{"default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'", "require-trusted-types-for 'script'"} {
			if !strings.Contains(response.Header.Get("Content-Security-Policy"), rule) {
				t.Errorf("%s: the policy lacks %s", path, rule)
			}
		}
	}
}

func TestOnlyThePageIsServedByIt(t *testing.T) {
	handler := page.Handler(elsewhere, page.Config{})
	for _, request := range []string{"GET /v1/state/", "POST /", "GET /page/", "GET /page/index.html", "GET /page/none.js", "GET /page/../page.go", "DELETE /page/main.js"} {
		method, target, _ := strings.Cut(request, " ")
		if response, _ := ask(t, handler, method, target, nil); response.StatusCode != http.StatusTeapot {
			t.Errorf("%s: status %d", request, response.StatusCode)
		}
	}
	first, _ := ask(t, handler, "GET", "/page/main.js", nil)
	again, body := ask(t, handler, "GET", "/page/main.js", http.Header{"If-None-Match": {first.Header.Get("ETag")}})
	if again.StatusCode != http.StatusNotModified || body != "" {
		t.Errorf("a file that the browser has: status %d, %d bytes", again.StatusCode, len(body))
	}
}

func TestPageContactsNoOtherHost(t *testing.T) {
	host := regexp.MustCompile(`(https?:)?//[a-zA-Z0-9]\S*`)
	for path, text := range sources(t) {
		for _, found := range host.FindAllString(text, -1) {
			if !strings.HasPrefix(found, "http://www.w3.org/2000/svg") { // an XML namespace, not an address
				t.Errorf("%s names %s", path, found)
			}
		}
	}
}

// TestNoScriptMakesMarkup searches the scripts for APIs that turn strings into markup or code, which a
// hostile value could exploit. The Content-Security-Policy forbids them too.
func TestNoScriptMakesMarkup(t *testing.T) {
	sinks := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|srcdoc|\beval\b|new Function|setHTML|DOMParser|javascript:`)
	for path, text := range sources(t) {
		if found := sinks.FindString(text); found != "" {
			t.Errorf("%s has %s", path, found)
		}
	}
}

// TestEveryModuleIsThere follows the imports, and checks that every file exists and is used.
func TestEveryModuleIsThere(t *testing.T) {
	files := sources(t)
	used := map[string]bool{"/": true}
	reference := regexp.MustCompile(`(?:from '\./|"page/)([^'"]+)['"]`)
	for _, text := range files {
		for _, found := range reference.FindAllStringSubmatch(text, -1) {
			used["/page/"+found[1]] = true
		}
	}
	for path := range used {
		if _, ok := files[path]; !ok {
			t.Errorf("%s is asked for, and is not there", path)
		}
	}
	for path := range files {
		if !used[path] {
			t.Errorf("%s is not used", path)
		}
	}
}

func TestPageReceivesItsConfig(t *testing.T) {
	for want, cfg := range map[string]page.Config{
		`{"edit":false,"nodes":[],"faults":false}`:                      {},
		`{"edit":true,"nodes":[{"name":"a","url":"a/"}],"faults":true}`: {Edit: true, Faults: true, Nodes: []page.Node{{Name: "a", URL: "a/"}}},
	} {
		response, body := ask(t, page.Handler(elsewhere, cfg), "GET", "/page/config.json", nil)
		if body != want || response.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s, want %s", body, want)
		}
	}
}

// TestABrowserOnlyReads compares requests from a browser with those from other clients.
func TestABrowserOnlyReads(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		api := web.Handler(c.Node(c.Leader()), web.Config{Authorize: page.ReadOnly(policy.Everyone)})
		program := http.Header{}
		trusted := http.Header{"Sec-Fetch-Site": {"same-origin"}}
		plain := http.Header{"Origin": {"http://127.0.0.1"}}
		for _, test := range []struct {
			request string
			header  http.Header
			status  int
		}{
			{"PUT /v1/state/a", program, 200}, {"PUT /v1/state/a", trusted, 403}, {"PUT /v1/state/a", plain, 403},
			{"DELETE /v1/state/a", trusted, 403}, {"GET /v1/backup", trusted, 403},
			{"GET /v1/state/a", trusted, 200}, {"GET /v1/survey", trusted, 200},
		} {
			method, target, _ := strings.Cut(test.request, " ")
			request := httptest.NewRequestWithContext(context.Background(), method, "http://127.0.0.1"+target, strings.NewReader("1"))
			request.Header = test.header
			recorder := httptest.NewRecorder()
			api.ServeHTTP(recorder, request)
			if recorder.Code != test.status {
				t.Errorf("%s with %v: status %d, want %d: %s", test.request, test.header, recorder.Code, test.status, recorder.Body)
			}
		}
	})
}

func TestABrowserCannotInterveneInRecipes(t *testing.T) {
	const claim = `,"key":"k","token":1`
	fields := map[string]string{
		"lock/break": "", "schedule/pause": "", "schedule/resume": "", "schedule/run": "", "queue/pause": "", "queue/resume": "",
		"queue/retry": `,"all":true`, "queue/cancel": `,"key":"k"`, "queue/purge": `,"state":"dead"`, "queue/put": `,"value":1`,
		"queue/take": "", "queue/extend": claim + `,"ttl":"1m"`, "queue/ack": claim, "queue/fail": claim,
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		api := web.Handler(c.Node(c.Leader()), web.Config{Authorize: page.ReadOnly(policy.Everyone)})
		for route, more := range fields {
			for _, browser := range []bool{true, false} {
				body := strings.NewReader(`{"path":["` + route + `"]` + more + "}")
				request := httptest.NewRequestWithContext(t.Context(), "POST", "http://127.0.0.1/v1/"+route+"?timeout=1s", body)
				if browser {
					request.Header.Set("Sec-Fetch-Site", "same-origin")
				}
				recorder := httptest.NewRecorder()
				api.ServeHTTP(recorder, request)
				if refused := recorder.Code == http.StatusForbidden; refused != browser {
					t.Errorf("%s, from a browser %t: status %d: %s", route, browser, recorder.Code, recorder.Body)
				}
			}
		}
	})
}
