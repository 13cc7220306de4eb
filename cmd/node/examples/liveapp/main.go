// Command liveapp is a web application in which each user pages through the rooms that they belong to, and sees
// them change. docs/live-applications.md explains it.
//
//	go run ./cmd/node/examples/liveapp
//
// starts three instances. Open http://127.0.0.1:8001 and http://127.0.0.1:8002 side by side, sign in with any name,
// and create a room. The session's cookie is secure, so use a browser that accepts such a cookie from a loopback
// address, such as Chrome.
//
// With the argument a, b or c, it runs one instance.
//
// Read rooms/app.go for the views, the sessions and the writes, and rooms/index.html for the browser's part.
package main

import (
	"context"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/examples/liveapp/rooms"
	"example.com/gstate/cmd/node/examples/local"
	"example.com/gstate/tree"
)

func main() {
	local.Main("liveapp", func(_ string, node *cluster.Node) local.Service {
		running, stop := context.WithCancel(context.Background())
		return local.Service{Handler: endStreams(running, rooms.NewHandler(node, verify)), Work: func(ctx context.Context) {
			<-ctx.Done()
			stop()
		}}
	})
}

// verify accepts any name that can be a key and a field of a filter. The example does not check a password.
func verify(r *http.Request) (user string, ok bool) {
	user = r.PostFormValue("user")
	return user, user != "" && len(user) <= 100 && tree.Path{user}.Validate() == nil
}

// endStreams cancels the feed's requests when running is done. The server's Shutdown would otherwise wait for them.
func endStreams(running context.Context, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/live" {
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			stop := context.AfterFunc(running, cancel)
			defer stop()
			r = r.WithContext(ctx)
		}
		next.ServeHTTP(w, r)
	})
}
