//go:build unix

package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

var nginxProgram = flag.String("nginx", "", "run the tests with the nginx in this `file`, as .ci/nginx does")

// statusWriter is the wrapper of typical logging middleware: it forwards only the first status.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
		w.ResponseWriter.WriteHeader(status)
	}
}

type unwrappingWriter struct{ statusWriter }

func (w *unwrappingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

type flushingWriter struct{ statusWriter }

func (w *flushingWriter) Flush() { w.ResponseWriter.(http.Flusher).Flush() }

// gzipWriter completes the header at the first write, as compression middleware does.
type gzipWriter struct {
	http.ResponseWriter
	out *gzip.Writer
}

func (w *gzipWriter) WriteHeader(status int) {
	if w.out == nil {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Del("Content-Length")
		w.out = gzip.NewWriter(w.ResponseWriter)
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *gzipWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.out.Write(p)
}

func (w *gzipWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *gzipWriter) Flush() {
	if w.out != nil {
		w.out.Flush()
	}
	w.ResponseWriter.(http.Flusher).Flush()
}

func (w *gzipWriter) Close() error {
	w.WriteHeader(http.StatusOK)
	return w.out.Close()
}

func TestCommandsAndFeedsWorkBehindMiddleware(t *testing.T) {
	for name, wrap := range map[string]func(http.ResponseWriter) http.ResponseWriter{
		"Unwrap": func(w http.ResponseWriter) http.ResponseWriter {
			return &unwrappingWriter{statusWriter{ResponseWriter: w}}
		},
		"Flush": func(w http.ResponseWriter) http.ResponseWriter {
			return &flushingWriter{statusWriter{ResponseWriter: w}}
		},
		"gzip":    func(w http.ResponseWriter) http.ResponseWriter { return &gzipWriter{ResponseWriter: w} },
		"neither": func(w http.ResponseWriter) http.ResponseWriter { return &statusWriter{ResponseWriter: w} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openProxied(t, func(next http.Handler) string {
				return serveForTest(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w = wrap(w)
					if closer, ok := w.(io.Closer); ok {
						defer closer.Close()
					}
					next.ServeHTTP(w, r)
				}))
			})
			p.checkCommands()
			p.checkWaitingLock()
			p.checkCouchFeed("longpoll", name != "neither")
			if name == "neither" {
				p.checkStreamsNameTheWrapper()
			} else {
				p.checkStreams()
			}
		})
	}
}

func TestCommandsAndFeedsWorkBehindNginx(t *testing.T) {
	if *nginxProgram == "" {
		t.Skip("run .ci/nginx, or pass -nginx FILE")
	}
	const compress = "gzip on; gzip_types *; gzip_min_length 1; gzip_proxied any;"
	for name, settings := range map[string]string{
		"defaults": "", "HTTP 1.1": "proxy_http_version 1.1;", "gzip": compress, "HTTP 1.1 and gzip": "proxy_http_version 1.1;" + compress,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openProxied(t, func(next http.Handler) string { return startNginx(t, serveForTest(t, next), settings) })
			p.checkCommands()
			p.checkWaitingLock()
			p.checkCouchFeed("longpoll", true)
			p.checkStreams()

			item := p.api + "/v1/state/users"
			tag := p.send("GET", item, "", 200).Header.Get("ETag")
			if strings.HasPrefix(tag, "W/") != strings.Contains(name, "gzip") {
				t.Errorf("ETag is %s", tag)
			}
			p.send("GET", item, "", 304, "If-None-Match", tag)
			p.send("HEAD", p.api+"/v1/watch?path=users", "", 200)
			p.send("PUT", item+"?merge=true", `{"new":1}`, 200, "If-Match", tag)
			p.send("PUT", item+"?merge=true", `{"new":2}`, 412, "If-Match", tag)

			// nginx holds back 102 responses, which goes unnoticed unless a restore outlasts the timeout.
			slow := startNginx(t, serveForTest(t, web.Handler(slowRestorer{p.node.Node}, web.Config{Authorize: policy.Everyone})), settings)
			if got := clitest.Run(clitest.Context(t), `{"a":1}`, "import", "-", "--timeout=2s", "--addr", slow); got.Code != cli.ExitOK {
				t.Errorf("a slow import: %+v", got)
			}

			large := `"` + strings.Repeat("x", 600_000) + `"`
			if got := p.run(`{"a":`+large+`,"b":`+large+`}`, "import", "-"); got.Code == cli.ExitOK || !strings.Contains(got.Stderr, "client_max_body_size") {
				t.Errorf("an import beyond nginx's limit: %+v", got)
			}
		})
	}
}

func TestNodeWithoutAPolicyRefusesCallersBehindNginx(t *testing.T) {
	manual, err := os.ReadFile("../../docs/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(manual), "```nginx\nlocation / {\n    proxy_pass http://127.0.0.1:8001;")
	settings, _, _ := strings.Cut(block, "}")
	if !strings.Contains(settings, "proxy_set_header X-Forwarded-For ") {
		t.Errorf("the manual's block sends no forwarding header: %s", settings)
	}
	if *nginxProgram == "" {
		return
	}
	p := openProxied(t, func(next http.Handler) string { return startNginx(t, serveForTest(t, next), settings) })
	p.checkCommands()
	local := serveForTest(t, web.Handler(p.node.Node, web.Config{Authorize: policy.Local}))
	p.send("GET", local+"/v1/backup", "", 200)
	p.api = startNginx(t, local, settings)
	p.send("GET", p.api+"/v1/backup", "", 401)
	p.send("GET", p.api+"/readyz", "", 200)
	got := p.run("", "get", "users")
	if got.Code == cli.ExitOK || !strings.Contains(got.Stderr, "--insecure-anonymous") {
		t.Errorf("the CLI: %+v", got)
	}
}

// With a path in proxy_pass, nginx decodes and normalizes the path of each URL.
func TestKeysStayLiteralBehindNginx(t *testing.T) {
	if *nginxProgram == "" {
		t.Skip("needs -nginx")
	}
	p := openProxied(t, func(next http.Handler) string { return startNginx(t, serveForTest(t, next)+"/", "") })
	p.checkCommands()
	p.apply(cluster.Put(tree.Path{"routes", "api"}, 1))
	keys := []string{".", "..", "x/../api", "%61pi", "é"}
	for r := range rune(128) {
		keys = append(keys, string(r)+"api", "api"+string(r))
	}
	for _, key := range keys {
		path := tree.Path{"routes", key}
		p.apply(cluster.Put(path, 2))
		got := p.run("", "rm", path.String())
		if _, left := p.node.Tree().Get(path); left || got.Code != cli.ExitOK {
			t.Errorf("rm %s: %+v, and the item is left: %t", path, got, left)
		}
	}
	p.run("", "get", "routes.api").Check(t, cli.ExitOK, "1\n", "")
	p.run("", "members", "promote", "/a").Check(t, cli.ExitUsage, "", "proxy_pass")
}

// slowRestorer reports progress for longer than a client with --timeout=2s waits without a report.
type slowRestorer struct{ *cluster.Node }

func (n slowRestorer) Restore(ctx context.Context, b cluster.Backup, progress func(arrived, total int64), conditions ...cluster.Condition) (uint64, error) {
	const steps = 50
	for step := range int64(steps) {
		if !ctxutil.Sleep(ctx, 100*time.Millisecond) {
			return 0, ctx.Err()
		}
		progress(step, steps)
	}
	return n.Node.Restore(ctx, b, progress, conditions...)
}

func serveForTest(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// startNginx runs nginx on a loopback port until the test ends, and returns its URL.
func startNginx(t *testing.T, upstream, settings string) string {
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	config := clitest.File(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
		http {
			access_log off;
			client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
			server { listen %s; location / { proxy_pass %s; %s } }
		}`, addresses[0], upstream, settings))
	nginx := exec.Command(*nginxProgram, "-p", filepath.Dir(config), "-c", config, "-e", "stderr")
	nginx.Stderr = t.Output()
	if err := nginx.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = nginx.Process.Signal(syscall.SIGTERM)
		_ = nginx.Wait()
	})
	// nginx does not report that it listens.
	for ctx := clitest.Context(t); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", addresses[0])
		if err == nil {
			conn.Close()
			return "http://" + addresses[0]
		}
		if ctx.Err() != nil {
			t.Fatalf("nginx does not listen: %v", err)
		}
	}
}

// proxied is a node whose HTTP API and CouchDB database are behind a proxy or middleware.
type proxied struct {
	t             *testing.T
	node          *clitest.Node
	api, database string
}

func openProxied(t *testing.T, front func(http.Handler) string) proxied {
	node := clitest.OpenNode(t)
	return proxied{t, node, front(node.Handler), front(couch.Handler(node.Node, couch.Config{Authorize: policy.Everyone})) + "/gstate"}
}

// arguments adds the proxy's address, before any "--".
func (p proxied) arguments(args []string) []string {
	return slices.Insert(slices.Clone(args), 1, "--addr="+p.api)
}

func (p proxied) run(stdin string, args ...string) clitest.Result {
	return clitest.Run(clitest.Context(p.t), stdin, p.arguments(args)...)
}

func (p proxied) apply(op cluster.Op) {
	p.t.Helper()
	if _, err := p.node.Apply(p.t.Context(), op); err != nil {
		p.t.Fatal(err)
	}
}

// send sends a request with pairs of header names and values, and checks its status.
func (p proxied) send(method, url, body string, status int, header ...string) *http.Response {
	p.t.Helper()
	request, err := http.NewRequestWithContext(clitest.Context(p.t), method, url, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != status {
		p.t.Fatalf("%s %s: %s, want %d", method, url, response.Status, status)
	}
	return response
}

// await reads lines until one contains text.
func (p proxied) await(lines *bufio.Scanner, text string) {
	p.t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	p.t.Fatalf("the stream ended without %q: %v", text, lines.Err())
}

// checkCommands runs each command that calls a node and needs no stream.
func (p proxied) checkCommands() {
	backup, export := filepath.Join(p.t.TempDir(), "backup"), filepath.Join(p.t.TempDir(), "export.json")
	tried := map[string]bool{"watch": true, "edit": true} // see checkStreams and checkEdit
	for _, test := range []struct {
		args string
		code int
		says string
	}{
		{`insert users.anna {"age":41}`, cli.ExitOK, "revision 1"},
		{`set users."a/b%20?" 7`, cli.ExitOK, "revision 2"},
		{`put users.".." 8`, cli.ExitOK, "revision 3"},
		{`update users.anna {"age":42} --if-unmodified 1`, cli.ExitOK, "revision 4"},
		{`replace users.anna 1 --if-unmodified 1`, cli.ExitConflict, "users.anna"},
		{`ls users`, cli.ExitOK, `a/b%20?`},
		{`tree`, cli.ExitOK, "42"},
		{`query {"age":1} --path users.anna`, cli.ExitOK, "42"},
		{`transaction {"then":[{"add":"n","value":1}]}`, cli.ExitOK, "revision 5"},
		{`outcome nonsense`, cli.ExitUsage, "nonsense"},
		{"backup " + backup, cli.ExitOK, ""},
		{"export " + export, cli.ExitOK, ""},
		{`remove users`, cli.ExitOK, "revision 6"},
		{`history users.anna`, cli.ExitOK, "41 -> 42"},
		{`compact 4`, cli.ExitOK, "revision is 4"},
		{`get users --rev 3`, cli.ExitCompacted, "revision is 4"},
		{"revert users --at 0s", cli.ExitNotFound, "exists neither"},
		{"restore --dry-run " + backup, cli.ExitOK, ""},
		{"restore --if-empty " + backup, cli.ExitConflict, "not empty"},
		{"restore " + backup, cli.ExitOK, "revision "},
		{`get users.anna.age`, cli.ExitOK, "42"},
		{"import " + export, cli.ExitOK, "revision "},
		{"import --prefix copy " + export, cli.ExitOK, "revision "},
		{`get nothing`, cli.ExitNotFound, "nothing"},
		{`status`, cli.ExitOK, "leader"},
		{`top --once --every 100ms`, cli.ExitOK, ""},
		{`members`, cli.ExitOK, "a:7000"},
		{`members promote a`, cli.ExitOK, ""},
		{`quotas users --items 100`, cli.ExitOK, ""},
		{`settings --watches 200`, cli.ExitOK, ""},
		{`audit --since 1h`, cli.ExitOK, "data.import"},
		{`du users`, cli.ExitOK, "anna"},
		{`copy users copied`, cli.ExitOK, "revision"},
		{`move copied moved`, cli.ExitOK, "revision"},
		{`queues pause mail`, cli.ExitOK, "mail"},
		{`recipes`, cli.ExitOK, "paused"},
		{`queues resume mail`, cli.ExitOK, "mail"},
		{`locks`, cli.ExitOK, "are in use"},
		{`schedules`, cli.ExitOK, "no schedules"},
		{`partitions`, cli.ExitOK, "are in use"},
		{"lock locks.free -- " + os.Args[0] + " -test.run=^$", cli.ExitOK, ""},
	} {
		args := strings.Fields(test.args)
		tried[args[0]] = true
		if got := p.run("", args...); got.Code != test.code || !strings.Contains(got.Stdout+got.Stderr, test.says) {
			p.t.Errorf("%s: got %+v, want status %d and %q", test.args, got, test.code, test.says)
		}
	}
	p.checkEdit()
	for _, command := range app.NewRootCommand("node").Commands() {
		if command.Flag("addr") != nil && !tried[command.Name()] {
			p.t.Errorf("this test lacks the command %s", command.Name())
		}
	}
}

// checkEdit runs edit in its own process, because the editor is set in the environment.
func (p proxied) checkEdit() {
	edit := exec.CommandContext(clitest.Context(p.t), os.Args[0], p.arguments([]string{"edit", "users.anna.age"})...)
	edit.Env = append(os.Environ(), clitest.AsProgram+"=1", "VISUAL=echo 43 >")
	if output, err := edit.CombinedOutput(); err != nil {
		p.t.Errorf("edit: %v: %s", err, output)
	}
	p.run("", "get", "users.anna.age").Check(p.t, cli.ExitOK, "43\n", "")
}

// checkCouchFeed checks that a change reaches a feed. Unless flushes is set, the response starts
// only with the change.
func (p proxied) checkCouchFeed(kind string, flushes bool) {
	url := p.database + "/_changes?heartbeat=60000&feed=" + kind + "&filter=_doc_ids&doc_ids=%5B%22items." + kind + "%22%5D"
	write := func() {
		if _, err := p.node.Set(p.t.Context(), tree.Path{"gstate", "items", kind}, map[string]any{"v": 1}); err != nil {
			p.t.Error(err)
		}
	}
	if !flushes {
		defer time.AfterFunc(100*time.Millisecond, write).Stop() // any order must work
	}
	body := p.send("GET", url, "", 200).Body
	defer body.Close()
	if flushes {
		write()
	}
	p.await(bufio.NewScanner(body), `"items.`+kind+`"`)
}

// checkStreams checks that each kind of stream delivers a change while it is open.
func (p proxied) checkStreams() {
	p.checkCouchFeed("continuous", true)
	for _, parameter := range []string{"every=false", "every=true", "changes=true", "only-changes=true", "delta=true", "only-revisions=true"} {
		body := p.send("GET", p.api+"/v1/watch?path=n&"+parameter, "", 200).Body
		lines := bufio.NewScanner(body)
		p.await(lines, `"synced":true`)
		p.apply(cluster.Add(tree.Path{"n"}, 1))
		p.await(lines, fmt.Sprintf(`"revision":%d`, p.node.Tree().Revision()))
		body.Close()
	}

	p.apply(cluster.Put(tree.Path{"n"}, "before"))
	ctx, cancel := context.WithCancel(clitest.Context(p.t))
	output, stdout := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		var stderr bytes.Buffer
		code := app.Run(ctx, append([]string{"node"}, p.arguments([]string{"watch", "n"})...), strings.NewReader(""), stdout, &stderr)
		stdout.CloseWithError(fmt.Errorf("exit status %d: %s", code, &stderr))
	}()
	defer cancel()
	lines := bufio.NewScanner(output)
	p.await(lines, "before")
	p.apply(cluster.Put(tree.Path{"n"}, "after"))
	p.await(lines, "after")
	cancel()
	output.Close()
	<-done
}

// checkWaitingLock checks that a lock is acquired after its holder releases it.
func (p proxied) checkWaitingLock() {
	ctx, path := clitest.Context(p.t), tree.Path{"locks", "report"}
	mutex, err := recipe.NewMutex(p.node.Node, path, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	held, err := mutex.Lock(ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	done := make(chan clitest.Result, 1)
	go func() { done <- p.run("", "lock", path.String(), "--ttl=3s", "--", os.Args[0], "-test.run=^$") }()
	for _, err := range p.node.Watch(ctx, tree.Subtree(path)) {
		if err != nil {
			p.t.Fatal(err)
		}
		if entries, _ := p.node.Tree().Get(path); entries.Len() == 2 {
			break
		}
	}
	if err := held.Unlock(ctx); err != nil {
		p.t.Fatal(err)
	}
	if got := <-done; got.Code != cli.ExitOK {
		p.t.Errorf("a lock that waits: %+v", got)
	}
}

func (p proxied) checkStreamsNameTheWrapper() {
	const cause = "statusWriter, which has no Flush or Unwrap method"
	p.run("", "watch", "n").Check(p.t, cli.ExitError, "", cause)
	if body, _ := io.ReadAll(p.send("GET", p.database+"/_changes?feed=continuous", "", 500).Body); !strings.Contains(string(body), cause) {
		p.t.Errorf("continuous feed: %s", body)
	}
}
