package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// viewersPath is outside the board. A registration recreates itself with its parents, and would bring back a deleted board.
var viewersPath = tree.Path{"viewers"}

// viewerTTL is how long the viewers of a crashed instance stay listed.
const viewerTTL = 5 * time.Second

// views returns what a page shows. The board has no login, so each tab counts as a caller.
func views(r *http.Request) (string, map[string]tree.Query, error) {
	return r.FormValue("tab"), map[string]tree.Query{"board": tree.Subtree(boardPath), "viewers": tree.Subtree(viewersPath)}, nil
}

// feed streams the views, and lists the browser's tab as a viewer meanwhile. A tab that polls, because
// the browser has no connection to spare for it, is listed only during each poll.
func (b *board) feed() http.Handler {
	// There is no session to check again, and each new stream makes its viewer leave and join.
	feed := web.Feed(b.node, web.FeedConfig{Views: views, KeepAlive: 3 * time.Second, MaxStreamAge: 24 * time.Hour})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(b.running, cancel)()
		tab, name := r.FormValue("tab"), r.FormValue("name")
		go func() { // needs a leader, for which neither the stream nor its end should wait
			err := b.listViewer(ctx, tab, name)
			if err != nil && ctx.Err() == nil {
				log.Print("listing a viewer: ", err)
			}
		}()
		feed.ServeHTTP(w, r.WithContext(ctx))
	})
}

// listViewer lists a browser tab as a viewer until ctx is done.
// It uses recipe.Members, whose entries return after a partition. An Ephemeral item would stay deleted.
func (b *board) listViewer(ctx context.Context, tab, name string) error {
	viewers, err := recipe.NewMembers(b.node, viewersPath, viewerTTL)
	if err != nil {
		return err
	}
	me, err := viewers.Join(ctx, tab, fmt.Sprintf("%.30s", name)) // replaces the tab's entry from another instance
	if err != nil {
		return err
	}
	<-ctx.Done()
	return me.Leave(ctx)
}
