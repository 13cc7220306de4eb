package service_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

func TestShutdownEndsAFeedSoThatItsClientReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
			s.Mux.Handle("GET /v1/watch", web.Feed(s.Node, web.FeedConfig{
				Select: func(*http.Request, tree.Path) (string, tree.Query, error) {
					return "anna", tree.Subtree(tree.Path{"rooms"}), nil
				},
			}))
			return nil
		})
		time.Sleep(3 * time.Second)
		body := make(chan string, 1)
		go func() { body <- r.get("/v1/watch") }()
		time.Sleep(3 * time.Second)
		r.stopWithin(time.Second)
		// An error event would tell the client not to reconnect.
		if got := <-body; !strings.HasPrefix(got, "200 ") || !strings.Contains(got, `"reset":true`) || strings.Contains(got, "event: error") {
			t.Errorf("got %s, want a stream that ends without an error event", got)
		}
	})
}
