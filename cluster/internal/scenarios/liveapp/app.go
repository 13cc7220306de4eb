// Package liveapp is the application of docs/live-applications.md. It is a package so that the browser tests can run it too.
package liveapp

import (
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

type room struct {
	Topic   string          `json:"topic"`
	Members map[string]bool `json:"members"`
}

type app struct {
	rooms    cluster.Map[room]
	sessions cluster.Map[string] // user names, by the hash of a token
	// verify checks the credentials in a sign-in form, and returns the user's name.
	verify func(*http.Request) (user string, ok bool)
}

//go:embed index.html
var indexPage string

// NewHandler returns the whole application.
func NewHandler(node *cluster.Node, verify func(*http.Request) (user string, ok bool)) http.Handler {
	a := app{
		rooms:    cluster.NewMap[room](node, tree.Path{"rooms"}),
		sessions: cluster.NewMap[string](node, tree.Path{"sessions"}).WithTTL(12 * time.Hour),
		verify:   verify,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, indexPage) })
	mux.Handle("GET /v1/watch", web.Feed(node, web.FeedConfig{Select: a.selectRooms, KeepAlive: 5 * time.Second}))
	mux.Handle("POST /session", handle(a.signIn))
	mux.Handle("DELETE /session", handle(a.signOut))
	mux.Handle("POST /rooms", handle(a.createRoom))
	mux.Handle("PUT /rooms/{room}/members/{user}", handle(a.changeMember))
	mux.Handle("DELETE /rooms/{room}/members/{user}", handle(a.changeMember))
	return http.NewCrossOriginProtection().Handler(mux)
}

// handle sends only the status of an error, because its text can describe other users' records.
func handle(serve func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 4096)
		if err := serve(w, r); err != nil {
			w.WriteHeader(web.StatusOf(err))
		}
	}
}

func (a app) selectRooms(r *http.Request, _ tree.Path) (string, tree.Query, error) {
	user, err := a.user(r)
	if err != nil {
		return "", tree.Query{}, err
	}
	query, err := a.rooms.Query(tree.FieldAt("members", user).Equals(true))
	if err != nil {
		slog.Error("cannot select rooms", "user", user, "error", err) // the feed neither sends nor logs the text
	}
	return user, query, err
}

func (a app) session(token string) cluster.Ref[string] {
	return a.sessions.Ref(fmt.Sprintf("%x", sha256.Sum256([]byte(token))))
}

func (a app) user(r *http.Request) (string, error) {
	cookie, err := r.Cookie("session")
	if err != nil {
		return "", web.ErrUnauthenticated
	}
	session, err := a.session(cookie.Value).Get() // a local read, which does not block
	if err == nil && !session.Exists {
		return "", web.ErrUnauthenticated
	}
	return session.Value, err
}

func (a app) signIn(w http.ResponseWriter, r *http.Request) error {
	user, ok := a.verify(r)
	if !ok {
		return web.ErrUnauthenticated
	}
	if err := a.signOut(w, r); err != nil { // ends the previous user's streams in other tabs
		return err
	}
	token := rand.Text()
	if _, err := a.session(token).Put(r.Context(), user); err != nil {
		return err
	}
	http.SetCookie(w, &http.Cookie{Name: "session", Value: token, Path: "/", HttpOnly: true, Secure: true, SameSite: http.SameSiteLaxMode})
	return nil
}

func (a app) signOut(_ http.ResponseWriter, r *http.Request) error {
	cookie, err := r.Cookie("session")
	if err != nil {
		return nil // nobody is signed in
	}
	_, err = a.session(cookie.Value).Delete(r.Context())
	return err
}

func (a app) createRoom(_ http.ResponseWriter, r *http.Request) error {
	user, err := a.user(r)
	if err != nil {
		return err
	}
	topic := r.PostFormValue("topic")
	if topic == "" {
		return cluster.ErrInvalid
	}
	_, _, err = a.rooms.Create(r.Context(), room{Topic: topic, Members: map[string]bool{user: true}})
	return err
}

// changeMember lets a member add or remove a member.
func (a app) changeMember(_ http.ResponseWriter, r *http.Request) error {
	user, err := a.user(r)
	if err != nil {
		return err
	}
	_, err = a.rooms.Upsert(r.Context(), r.PathValue("room"), func(current room, _ bool) (room, error) {
		switch {
		case !current.Members[user]: // a missing room looks the same as another user's
			return current, web.ErrForbidden
		case r.Method == http.MethodDelete:
			delete(current.Members, r.PathValue("user"))
		default:
			current.Members[r.PathValue("user")] = true
		}
		return current, nil
	})
	return err
}
