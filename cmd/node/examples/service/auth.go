package main

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
)

// settings is what operators can change while the service runs.
type settings struct {
	SessionTTL time.Duration `json:"session_ttl"`
}

// Validate makes the service keep its previous settings when an operator stores these.
func (s settings) Validate() error {
	if s.SessionTTL < time.Minute || s.SessionTTL > 24*time.Hour {
		return errors.New("session_ttl must be from 1m to 24h")
	}
	return nil
}

type session struct {
	User string `json:"user"`
	// Expires ends the session. The TTL only removes it, because TTLs pause during an outage.
	Expires time.Time `json:"expires"`
}

// login responds with the token of a new session. It accepts any name: a real service checks a password here.
func (a *app) login(w http.ResponseWriter, r *http.Request) {
	user, token := r.FormValue("user"), rand.Text()
	if user == "" {
		http.Error(w, "user is missing", http.StatusBadRequest)
		return
	}
	// With an error, Get returns the last good value or the default. Either will do for a TTL, and Get logs a bad value.
	current, _ := a.settings.Get()
	ttl := current.SessionTTL
	_, err := a.sessions.WithTTL(ttl).Put(r.Context(), hash(token), session{user, time.Now().Add(ttl)})
	a.respond(w, token, err)
}

// withSession calls next with the session whose token the request has.
func (a *app) withSession(next func(http.ResponseWriter, *http.Request, session)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// Get could miss a login that another instance handled a moment ago. Read is linearizable.
		switch found, err := a.sessions.Read(r.Context(), hash(bearer(r))); {
		case err != nil:
			a.respond(w, "", err)
		case !found.Exists || time.Now().After(found.Value.Expires):
			http.Error(w, "log in first", http.StatusUnauthorized)
		default:
			next(w, r, found.Value)
		}
	}
}

// operators opens the admin API to the callers that have the token.
func operators(token string) service.Admin {
	want := []byte(hash(strings.TrimSpace(token))) // a secret that was made from a file ends with a newline
	return service.Admin{Authorize: func(r *http.Request) (web.Rights, error) {
		if bearer(r) == "" || subtle.ConstantTimeCompare([]byte(hash(bearer(r))), want) != 1 {
			return nil, fmt.Errorf("%w: the admin token is missing or wrong", web.ErrUnauthenticated)
		}
		return service.FullAccess, nil
	}}
}

func bearer(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// hash keeps tokens out of the state, which operators and backups can read.
func hash(token string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(token))) }
