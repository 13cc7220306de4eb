package couch_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
)

// client sends CouchDB requests to a cluster's nodes over the in-memory network.
type client struct {
	t    *testing.T
	http http.Client
	// revisions holds the revisions seen in responses, oldest first.
	revisions []string
}

// serve starts a CouchDB server on every node.
func serve(t *testing.T, c *clustertest.Cluster, cfg couch.Config) *client {
	for _, id := range c.IDs() {
		listener, err := c.Network().Host(id).Listen(t.Context(), id+":5984")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: couch.Handler(c.Node(id), cfg)}
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() { _ = server.Close() })
	}
	return &client{t: t, http: http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return c.Network().Host("client").Dial(ctx, address)
		},
	}}}
}

// send sends a request, such as "PUT a/db/id {}" to node a. REV is replaced by the last revision seen,
// and OLD by the one before it.
func (c *client) send(request string) *http.Response {
	c.t.Helper()
	if n := len(c.revisions); n > 1 {
		request = strings.ReplaceAll(request, "OLD", c.revisions[n-2])
	}
	if n := len(c.revisions); n > 0 {
		request = strings.ReplaceAll(request, "REV", c.revisions[n-1])
	}
	parts := strings.SplitN(request, " ", 3)
	var body io.Reader
	if len(parts) == 3 {
		body = strings.NewReader(parts[2])
	}
	node, path, _ := strings.Cut(parts[1], "/")
	r, err := http.NewRequestWithContext(c.t.Context(), parts[0], "http://"+node+":5984/"+path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	response, err := c.http.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { response.Body.Close() })
	return response
}

var revision = regexp.MustCompile(`([0-9]+)-([0-9a-f]{32})`)

// origin matches the part of a sequence that identifies its cluster.
var origin = regexp.MustCompile(`-_[0-9a-f]{8}(_\d+)?\b`)

// note records the revisions in a response, and replaces their hashes with #. It also removes the
// origin of sequences, which leaves them as earlier releases issued them.
func (c *client) note(text string) string {
	for _, found := range revision.FindAllString(text, -1) {
		if n := len(c.revisions); n == 0 || c.revisions[n-1] != found {
			c.revisions = append(c.revisions, found)
		}
	}
	return revision.ReplaceAllString(origin.ReplaceAllString(text, ""), "$1-#")
}

// call sends a request and returns the status and body of the response.
func (c *client) call(request string) string {
	c.t.Helper()
	response := c.send(request)
	body, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return response.Status[:3] + " " + c.note(strings.TrimSpace(string(body)))
}

// play runs a script in which each request is followed by its expected response. "..." abbreviates a
// response.
func (c *client) play(script string) {
	c.t.Helper()
	lines := strings.Split(strings.TrimSpace(script), "\n")
	for i := 0; i+1 < len(lines); i += 2 {
		got, want := strings.ReplaceAll(c.call(strings.TrimSpace(lines[i])), "\n", ""), strings.TrimSpace(lines[i+1])
		start, cut := strings.CutSuffix(want, "...")
		if got != want && !(cut && strings.HasPrefix(got, start)) {
			c.t.Errorf("%s\ngave %s\nwant %s", strings.TrimSpace(lines[i]), got, want)
		}
	}
}

// follow opens a feed and returns a function that reads its next non-empty line.
func (c *client) follow(request string) func() string {
	c.t.Helper()
	lines := bufio.NewReader(c.send(request).Body)
	return func() string {
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return err.Error()
			}
			if line = strings.TrimSpace(line); line != "" {
				return c.note(line)
			}
		}
	}
}
