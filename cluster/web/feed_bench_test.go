//go:build unix

package web_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

type benchTicket struct {
	Team    string `json:"team"`
	State   string `json:"state"`
	Created int    `json:"created"`
}

// BenchmarkFeedWrite measures the CPU time of the process for one write among 20,000 records, while 300 callers
// have three views each, on one stream or on separate ones. An edit changes one view of one caller, and a move all
// three. The time includes the clients, and the write itself, which "none" measures alone.
func BenchmarkFeedWrite(b *testing.B) {
	for _, write := range []string{"edit", "move"} {
		for _, kind := range []string{"none", "views", "separate"} {
			b.Run(write+"/"+kind, func(b *testing.B) { benchmarkFeedWrite(b, write == "move", kind) })
		}
	}
}

func benchmarkFeedWrite(b *testing.B, move bool, kind string) {
	const records, teams = 20_000, 300
	node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	states, all := []string{"open", "done"}, map[string]benchTicket{}
	for i := range records {
		all[fmt.Sprint(i)] = benchTicket{fmt.Sprint(i % teams), states[i/teams%2], i}
	}
	_, err = node.Put(b.Context(), tree.Path{"tickets"}, all)
	if err != nil {
		b.Fatal(err)
	}
	tickets := cluster.NewMap[benchTicket](node, tree.Path{"tickets"})
	view := func(team, name string) (tree.Query, error) {
		in := func(state string) tree.Condition {
			return tree.And(tree.FieldAt("team").Equals(team), tree.FieldAt("state").Equals(state))
		}
		switch name {
		case "page":
			return tickets.SearchQuery(cluster.Search{Where: in("open"), OrderBy: "created", Descending: true, Limit: 20})
		case "count":
			return tickets.CountQuery(in("open"))
		}
		return tickets.Query(in("done"))
	}
	names := []string{"page", "count", "done"}
	cfg := web.FeedConfig{Views: func(r *http.Request) (team string, views map[string]tree.Query, err error) {
		team, views = r.URL.Query().Get("team"), map[string]tree.Query{}
		for i := 0; i < len(names) && err == nil; i++ {
			views[names[i]], err = view(team, names[i])
		}
		return team, views, err
	}}
	paths := map[string][]string{"views": {""}, "separate": names}[kind]
	if kind == "separate" {
		cfg = web.FeedConfig{Select: func(r *http.Request, path tree.Path) (string, tree.Query, error) {
			team := r.URL.Query().Get("team")
			query, err := view(team, path[0])
			return team, query, err
		}}
	}
	server := httptest.NewServer(web.Feed(node, cfg))
	defer server.Close()
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	counted := make(chan struct{}) // each write changes the view "done" of one caller
	for team := range teams {
		for _, path := range paths {
			r, _ := http.NewRequestWithContext(ctx, "GET", fmt.Sprintf("%s?delta=true&team=%d&path=%s", server.URL, team, path), nil)
			response, err := server.Client().Do(r)
			if err != nil || response.StatusCode != http.StatusOK {
				b.Fatal(response, err)
			}
			readers.Go(func() {
				defer response.Body.Close()
				for lines := bufio.NewScanner(response.Body); lines.Scan(); {
					line := lines.Text()
					if (path == "" || path == "done") && strings.HasPrefix(line, "data: ") && !strings.Contains(line, "reset") {
						counted <- struct{}{}
					}
				}
			})
		}
	}
	began := cpuTime(b)
	for n := 0; b.Loop(); n++ {
		if i := n * 7 % records; move {
			_, err = node.Put(ctx, tree.Path{"tickets", fmt.Sprint(i), "state"}, states[(i/teams+1+n/records)%2])
		} else {
			_, err = node.Put(ctx, tree.Path{"tickets", fmt.Sprint(teams + i%teams), "created"}, records+n)
		}
		if err != nil {
			b.Fatal(err)
		}
		if paths != nil {
			<-counted
		}
	}
	b.ReportMetric(float64((cpuTime(b)-began).Microseconds())/float64(b.N), "cpu-µs/op")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	if err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
