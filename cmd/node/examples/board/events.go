package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// viewersPath is outside the board. A registration recreates itself with its parents, and would bring back a deleted board.
var viewersPath = tree.Path{"viewers"}

// viewerTTL is how long the viewers of a crashed instance stay listed.
const viewerTTL = 5 * time.Second

// event has the fields of the page's state that are to be replaced. An empty event is a heartbeat.
type event map[string]any

// serveEvents streams the board and its viewers as server-sent events. After any failure it ends the stream, and the
// page connects to the next instance. Each stream begins with the whole state, so the page misses nothing.
func (b *board) serveEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	ctx, cancel := context.WithCancelCause(r.Context())
	var watches sync.WaitGroup
	defer watches.Wait()
	defer cancel(nil)
	events := make(chan event)
	send := func(e event) {
		select {
		case events <- e:
		case <-ctx.Done():
		}
	}
	watches.Go(func() { cancel(b.watchCards(ctx, send)) })
	watches.Go(func() { cancel(b.watchViewers(ctx, r.FormValue("tab"), r.FormValue("name"), send)) })
	for {
		select {
		case e := <-events:
			data, _ := json.Marshal(e)
			fmt.Fprintf(w, "data: %s\n\n", data)
			_ = http.NewResponseController(w).Flush() // a broken connection cancels ctx
		case <-ctx.Done():
			if r.Context().Err() == nil {
				log.Print("ending a stream: ", context.Cause(ctx))
			}
			return
		case <-b.stopping:
			return
		}
	}
}

// watchCards sends all cards after each change. A large board would send only the changes of Map.Watch.
func (b *board) watchCards(ctx context.Context, send func(event)) error {
	// After Read, this instance is not behind the one that the page has left.
	if _, err := b.node.Read(ctx); err != nil {
		return err
	}
	// Without RequireLeader, a partitioned instance would show an old board as if it were live.
	for e, err := range b.node.Watch(ctx, tree.Subtree(boardPath), cluster.RequireLeader(), cluster.Progress(2*time.Second)) {
		if err != nil {
			return err
		}
		if e.Progress {
			send(event{})
			continue
		}
		cards, _ := e.Value.Get("cards")
		send(event{"instance": b.node.Status().ID, "exists": e.Exists, "cards": cards})
	}
	return nil
}

// watchViewers lists a browser tab as a viewer until ctx is done, and sends the names of all viewers after each change.
// It uses recipe.Members, whose entries return after a partition. An Ephemeral item would stay deleted.
func (b *board) watchViewers(ctx context.Context, tab, name string, send func(event)) error {
	viewers, err := recipe.NewMembers(b.node, viewersPath, viewerTTL)
	if err != nil {
		return err
	}
	me, err := viewers.Join(ctx, tab, fmt.Sprintf("%.30s", name)) // replaces the tab's entry from another instance
	if err != nil {
		return err
	}
	defer me.Leave(ctx)
	for members, err := range viewers.Watch(ctx) {
		if err != nil {
			return err
		}
		names := []string{}
		for _, member := range members {
			names = append(names, member.Data.Str())
		}
		send(event{"viewers": names})
	}
	return nil
}
