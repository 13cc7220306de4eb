package harness

import (
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// streams serves these bodies to consecutive watch requests.
type streams []string

func (s *streams) RoundTrip(request *http.Request) (*http.Response, error) {
	text := (*s)[0]
	*s = (*s)[1:]
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(text)), Request: request}, nil
}

// Resuming from revision 0 is the same as starting from scratch, so the next node's first event is a
// whole tree and not a change.
func TestFeedRestartsAfterEmptyTree(t *testing.T) {
	received := streams{
		"id: 0\n" + `data: {"revision":0,"exists":false,"synced":true}` + "\n\n",
		"id: 5\n" + `data: {"revision":5,"result":{"n":1},"exists":true,"synced":true}` + "\n\n" +
			"id: 6\n" + `data: {"revision":6,"exists":true,"changes":[{"path":"n","new":2}]}` + "\n\n",
		"id: 7\n" + `data: {"revision":7,"exists":true,"changes":[{"path":"n","new":3}]}` + "\n\n",
	}
	f := &feeds{Harness: &Harness{client: client.New(map[string]string{"a": "http://a"}, &received)}, start: time.Now()}
	f.target.Store(7)
	one := &feedReader{feed: history.Feed{Name: "a"}, order: []string{"a"}}
	for len(received) > 0 {
		if !f.readFrom(t.Context(), one, "a") {
			t.Fatal("the node sent no event")
		}
	}
	gaps := map[uint64]bool{}
	for _, news := range one.feed.News {
		gaps[news.Revision] = news.Gap
	}
	if want := map[uint64]bool{0: true, 5: true, 6: false, 7: false}; !reflect.DeepEqual(gaps, want) {
		t.Errorf("the events' Gap flags are %v, want %v", gaps, want)
	}
}
