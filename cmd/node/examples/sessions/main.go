// Command sessions is a web application whose three instances share login
// sessions. A user who logs in on one instance is logged in on all of them, even
// after that instance fails.
//
//	go run ./cmd/node/examples/sessions
//
// starts all three instances. Log in on one, then use another:
//
//	curl -c jar -d user=anna http://127.0.0.1:8001/login
//	curl -b jar http://127.0.0.1:8002/
//	curl -b jar -X POST http://127.0.0.1:8003/logout
//
// With an argument, it runs one instance, so that you can kill instances
// separately:
//
//	go run ./cmd/node/examples/sessions a
package main

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/examples/local"
)

func main() {
	local.Main("sessions", func(id string, node *cluster.Node) local.Service {
		return local.Service{Handler: newApplication(id, node, 30*time.Minute)}
	})
}

// application is one instance of the web application.
type application struct {
	id       string
	sessions store
}

func newApplication(id string, node *cluster.Node, idle time.Duration) http.Handler {
	a := &application{id: id, sessions: store{node: node, idle: idle}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", a.page)
	mux.HandleFunc("POST /login", a.login)
	mux.HandleFunc("POST /logout", a.logout)
	return mux
}

const cookieName = "session"

// login creates a session. The example does not check a password.
func (a *application) login(w http.ResponseWriter, r *http.Request) {
	user := r.FormValue("user")
	if user == "" {
		http.Error(w, "missing form field: send user=NAME", http.StatusBadRequest)
		return
	}
	token, err := a.sessions.open(r.Context(), user)
	if err != nil {
		unavailable(w, err)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: token, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
	fmt.Fprintf(w, "Welcome, %s.\n", user)
}

// page greets a user who has logged in on any instance.
func (a *application) page(w http.ResponseWriter, r *http.Request) {
	s, err := a.sessions.find(r.Context(), token(r))
	switch {
	case errors.Is(err, errNoSession):
		http.Error(w, "log in first", http.StatusUnauthorized)
	case err != nil:
		unavailable(w, err)
	default:
		fmt.Fprintf(w, "Hello %s, this is instance %s.\n", s.User, a.id)
	}
}

// logout deletes the session on all instances.
func (a *application) logout(w http.ResponseWriter, r *http.Request) {
	if err := a.sessions.end(r.Context(), token(r)); err != nil {
		unavailable(w, err)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", MaxAge: -1})
	fmt.Fprintln(w, "Goodbye.")
}

// token returns the request's session token, or "" if it has none.
func token(r *http.Request) string {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return ""
	}
	return cookie.Value
}

// unavailable responds with status 503. It is used when the cluster has no quorum
// or the request was canceled.
func unavailable(w http.ResponseWriter, err error) {
	http.Error(w, "try again later: "+err.Error(), http.StatusServiceUnavailable)
}
