package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

type User struct {
	Name string `json:"name"`
}

func userRoutes(node *cluster.Node) http.Handler {
	users := cluster.NewMap[User](node, tree.Path{"users"})
	mux := http.NewServeMux()
	mux.HandleFunc("POST /users/{id}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		_, err := users.Insert(ctx, r.PathValue("id"), User{Name: r.FormValue("name")})
		if err != nil {
			w.WriteHeader(web.StatusOf(err)) // 409 if the user exists, 400 for an invalid ID
			return
		}
		w.WriteHeader(http.StatusCreated)
	})
	mux.HandleFunc("GET /users/{id}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		user, err := users.Read(ctx, r.PathValue("id")) // includes the writes of all instances
		switch {
		case err != nil:
			w.WriteHeader(web.StatusOf(err))
		case !user.Exists:
			http.NotFound(w, r)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(user.Value)
		}
	})
	return mux
}

// A service's own handlers respond to an error of the node with the status that the HTTP API would use.
func ExampleStatusOf() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	routes := userRoutes(node)
	send := func(method, target string) {
		response := httptest.NewRecorder()
		routes.ServeHTTP(response, httptest.NewRequest(method, target, nil))
		fmt.Println(method, target, response.Code)
	}
	send("GET", "/users/anna")
	send("POST", "/users/anna?name=Anna")
	send("POST", "/users/anna?name=Anne")
	send("POST", "/users/_")
	send("GET", "/users/anna")
	// Output:
	// GET /users/anna 404
	// POST /users/anna?name=Anna 201
	// POST /users/anna?name=Anne 409
	// POST /users/_ 400
	// GET /users/anna 200
}
