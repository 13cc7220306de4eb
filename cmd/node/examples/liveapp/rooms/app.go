// Package rooms is the application of docs/live-applications.md. It is a package so that the browser tests can run it too.
package rooms

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"errors"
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
	Created time.Time       `json:"created"`
	Members map[string]bool `json:"members"`
}

type app struct {
	rooms    cluster.Map[room]
	sessions cluster.Map[session] // by the hash of a token
	// verify checks the credentials in a sign-in form, and returns the user's name.
	verify func(*http.Request) (user string, ok bool)
}

//go:embed index.html
var indexPage string

// NewHandler returns the whole application.
func NewHandler(node *cluster.Node, verify func(*http.Request) (user string, ok bool)) http.Handler {
	a := app{
		rooms:    cluster.NewMap[room](node, tree.Path{"rooms"}),
		sessions: cluster.NewMap[session](node, tree.Path{"sessions"}).WithTTL(sessionAge),
		verify:   verify,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, indexPage) })
	mux.Handle("GET /live", web.Feed(node, web.FeedConfig{Views: a.views, KeepAlive: 5 * time.Second}))
	mux.Handle("GET /live.js", web.FeedScript())
	mux.Handle("POST /session", handle(a.signIn))
	mux.Handle("DELETE /session", handle(a.signOut))
	mux.Handle("POST /rooms", handle(a.createRoom))
	mux.Handle("PUT /rooms/{room}/members/{user}", handle(a.changeMember))
	mux.Handle("DELETE /rooms/{room}/members/{user}", handle(a.changeMember))
	return http.NewCrossOriginProtection().Handler(mux)
}

// handle responds with the revision of a write. It sends only the status of an error, whose text can describe other users' records.
func handle(write func(http.ResponseWriter, *http.Request) (revision uint64, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 4096)
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		revision, err := write(w, r.WithContext(ctx))
		if err != nil {
			w.WriteHeader(web.StatusOf(err))
			return
		}
		fmt.Fprint(w, revision)
	}
}

func (a app) views(r *http.Request) (string, map[string]tree.Query, error) {
	user, err := a.user(r)
	if err != nil {
		return "", nil, err
	}
	mine := tree.FieldAt("members", user).Equals(true)
	rooms, roomsErr := a.rooms.SearchQuery(cluster.Search{
		Where: mine, OrderBy: "created", Descending: true,
		Limit: 21, After: r.URL.Query().Get("after"), // the page shows 20, and the last tells it that there are more
	})
	count, countErr := a.rooms.CountQuery(mine)
	err = errors.Join(roomsErr, countErr)
	if err != nil {
		slog.Warn("cannot build the views", "user", user, "error", err) // the feed neither sends nor logs the text
	}
	name := tree.Subtree(a.sessionOf(r).Path().Child("user"))
	return user, map[string]tree.Query{"user": name, "rooms": rooms, "count": count}, err
}

// sessionAge is the lifetime of a session. Its TTL only removes the item, and can do so late, so each use also checks Expires.
const sessionAge = 12 * time.Hour

type session struct {
	User    string    `json:"user"`
	Expires time.Time `json:"expires"`
}

// session returns the session of a token. The key is a hash, so that a backup contains no usable token.
func (a app) session(token string) cluster.Ref[session] {
	return a.sessions.Ref(fmt.Sprintf("%x", sha256.Sum256([]byte(token))))
}

// sessionOf returns the session of a request. Without a cookie, it is one that does not exist.
func (a app) sessionOf(r *http.Request) cluster.Ref[session] {
	cookie, err := r.Cookie("session")
	if err != nil {
		return a.session("")
	}
	return a.session(cookie.Value)
}

func (a app) user(r *http.Request) (string, error) {
	stored, err := a.sessionOf(r).Get() // a local read, which does not block
	if err != nil {
		return "", err
	}
	if !stored.Exists || !time.Now().Before(stored.Value.Expires) {
		return "", web.ErrUnauthenticated
	}
	return stored.Value.User, nil
}

func (a app) signIn(w http.ResponseWriter, r *http.Request) (uint64, error) {
	user, ok := a.verify(r)
	if !ok {
		return 0, web.ErrUnauthenticated
	}
	_, err := a.signOut(w, r) // ends the previous user's streams in other tabs
	if err != nil {
		return 0, err
	}
	token := rand.Text()
	revision, err := a.session(token).Put(r.Context(), session{User: user, Expires: time.Now().Add(sessionAge)})
	if err != nil {
		return 0, err
	}
	http.SetCookie(w, &http.Cookie{Name: "session", Value: token, Path: "/", HttpOnly: true, Secure: true, SameSite: http.SameSiteLaxMode})
	return revision, nil
}

func (a app) signOut(w http.ResponseWriter, r *http.Request) (uint64, error) {
	cookie, err := r.Cookie("session")
	if err != nil {
		return 0, nil // nobody is signed in
	}
	revision, err := a.session(cookie.Value).Delete(r.Context())
	if err != nil {
		return 0, err
	}
	// An instance that lags or is partitioned would still accept the cookie.
	http.SetCookie(w, &http.Cookie{Name: "session", Path: "/", MaxAge: -1})
	return revision, nil
}

func (a app) createRoom(_ http.ResponseWriter, r *http.Request) (uint64, error) {
	user, err := a.user(r)
	if err != nil {
		return 0, err
	}
	topic := r.PostFormValue("topic")
	if topic == "" {
		return 0, cluster.ErrInvalid
	}
	_, revision, err := a.rooms.Create(r.Context(), room{Topic: topic, Created: time.Now(), Members: map[string]bool{user: true}})
	return revision, err
}

// changeMember lets a member add or remove a member.
func (a app) changeMember(_ http.ResponseWriter, r *http.Request) (uint64, error) {
	user, err := a.user(r)
	if err != nil {
		return 0, err
	}
	return a.rooms.Upsert(r.Context(), r.PathValue("room"), func(current room, _ bool) (room, error) {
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
}
