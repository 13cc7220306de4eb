// Command board is a kanban board that stays live in every browser while its instances fail.
//
//	go run ./cmd/node/examples/board
//
// starts three instances. Open http://127.0.0.1:8001 and http://127.0.0.1:8002 side by side. Drag a card, try to
// overfill a column, and edit one card in both windows.
//
// With the argument a, b or c, it runs one instance. Start each in its own terminal, and stop one: its pages move to the next.
//
// Read board.go for the writes, events.go for the live updates, and page/board.js for the browser's part.
package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/examples/internal/ports"
	"example.com/gstate/cmd/node/examples/local"
)

//go:embed page
var page embed.FS

func main() {
	local.Main("board", func(id string, node *cluster.Node) local.Service {
		running, stop := context.WithCancel(context.Background())
		b := newBoard(running, node)
		return local.Service{Handler: b.handler(ports.URLs()), Work: func(ctx context.Context) {
			if err := b.seed(ctx); err != nil && ctx.Err() == nil {
				log.Printf("%s: creating the first board: %v", id, err)
			}
			<-ctx.Done()
			stop()
		}}
	})
}

// handler serves the page and its API, without a login. instances has the URLs of all instances.
func (b *board) handler(instances []string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, page, "page/index.html") })
	mux.Handle("GET /page/", http.FileServerFS(page))
	mux.HandleFunc("GET /config", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"instances": instances, "columns": columns})
	})
	mux.Handle("GET /live", b.feed())
	mux.Handle("GET /live.js", web.FeedScript())
	mux.HandleFunc("PUT /changes/{key}", b.serveChange)
	// The example has no load balancer, so a page calls the other instances itself.
	origins := slices.Clone(instances)
	for _, instance := range instances {
		origins = append(origins, strings.Replace(instance, "127.0.0.1", "localhost", 1))
	}
	return web.AllowOrigins(mux, origins)
}

func (b *board) serveChange(w http.ResponseWriter, r *http.Request) {
	var c change
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&c); err != nil {
		http.Error(w, "invalid change: "+err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	switch err := b.apply(ctx, r.PathValue("key"), c); {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, errStale), errors.Is(err, errFull), errors.Is(err, cluster.ErrExists):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.Is(err, cluster.ErrNotFound):
		http.Error(w, "the board was deleted", http.StatusNotFound)
	case errors.Is(err, cluster.ErrInvalid), errors.Is(err, cluster.ErrTooLarge):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default: // The outcome may be unknown. The page repeats the request with the same key.
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
