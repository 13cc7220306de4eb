package main

import (
	"net/http"

	"example.com/gstate/cluster/web"
)

// couchAuthorizer adapts authorize for CouchDB clients, which get the same permissions as on the main
// HTTP port. They pass the token as the password of any user, as in http://x:TOKEN@host:5984.
func couchAuthorizer(authorize func(*http.Request) (web.Rights, error)) func(*http.Request) (web.Rights, error) {
	if authorize == nil {
		return nil
	}
	return func(r *http.Request) (web.Rights, error) {
		if _, token, ok := r.BasicAuth(); ok {
			r = r.Clone(r.Context())
			r.Header.Set("Authorization", "Bearer "+token)
		}
		return authorize(r)
	}
}
