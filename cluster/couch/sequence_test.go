package couch_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
)

// feedPage has the fields of a database's information and of a page of its changes.
type feedPage struct {
	Results []struct{ Seq, ID string }
	Last    string `json:"last_seq"`
	Update  string `json:"update_seq"`
}

func (p feedPage) ids() (ids string) {
	for _, row := range p.Results {
		ids += row.ID
	}
	return ids
}

func getPage(t *testing.T, node couch.Backend, target string) (page feedPage) {
	t.Helper()
	response := httptest.NewRecorder()
	couch.Handler(node, couch.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))
	if err := json.Unmarshal(response.Body.Bytes(), &page); err != nil || response.Code != http.StatusOK {
		t.Fatalf("GET %s: %d %s", target, response.Code, response.Body)
	}
	return page
}

// putDocuments writes one document for each letter, each in a revision of its own.
func putDocuments(t *testing.T, c *clustertest.Cluster, ids string) {
	client := serve(t, c, couch.Config{Authorize: policy.Everyone})
	for _, id := range ids {
		client.play(fmt.Sprintf("PUT a/db/%c {}\n201 ...", id))
	}
}

func TestFeedStartsOverInARecreatedCluster(t *testing.T) {
	var sequences []string
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		putDocuments(t, c, "ab")
		page, mirror := getPage(t, c.Node("a"), "/db/_changes"), c.Node(c.AddMirror())
		sequences = []string{page.Results[0].Seq, page.Results[1].Seq, page.Last, getPage(t, c.Node("a"), "/db").Update}
		for i, want := range []string{"b", "", "", ""} {
			if got := getPage(t, mirror, "/db/_changes?since="+url.QueryEscape(sequences[i])).ids(); got != want {
				t.Errorf("since %s in the same cluster: got %q, want %q", sequences[i], got, want)
			}
		}
	})
	for _, ids := range []string{"x", "xy", "xyz"} { // the new cluster is behind, level or ahead
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			putDocuments(t, c, ids)
			for _, since := range sequences {
				for _, feed := range []string{"normal", "longpoll"} {
					if got := getPage(t, c.Node("a"), "/db/_changes?feed="+feed+"&since="+url.QueryEscape(since)).ids(); got != ids {
						t.Errorf("%s feed since %s: got %q, want %q", feed, since, got, ids)
					}
				}
			}
		})
	}
}

// Replicas keep the sequences of earlier releases in their checkpoints.
func TestSequenceWithoutAnOriginIsAccepted(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		putDocuments(t, c, "ab")
		for since, want := range map[string]string{"1-a": "b", "2": ""} {
			page := getPage(t, c.Node("a"), "/db/_changes?since="+since)
			if page.ids() != want || !strings.HasPrefix(page.Last, "2-_") {
				t.Errorf("since %s: got %+v, want %q and a sequence with an origin", since, page, want)
			}
		}
	})
}
