package web_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
)

func TestOnlyListedOriginsUseTheAPI(t *testing.T) {
	const trusted = "https://app.example"
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for _, test := range []struct {
			request, token  string
			trusted, others int
		}{
			{"OPTIONS /v1/state/mine/box", "", 204, 403},
			{"OPTIONS /v1/nothing", "", 204, 403},
			{"PUT /v1/state/mine/box 1", "guest", 200, 403},
			{"PUT /v1/state/secret 1", "guest", 403, 403},
			{`POST /v1/query {"path":"mine"}`, "guest", 200, 403},
			{"GET /v1/state/mine", "guest", 200, 200},
			{"GET /v1/state/mine", "", 401, 401},
			{"GET /v1/watch?path=mine", "guest", 200, 200},
			{"GET /v1/nothing", "", 404, 404},
		} {
			for _, from := range []struct {
				origin string
				listed []string
			}{{trusted, []string{"http://a.example", trusted}}, {trusted, nil}, {trusted + ".other", []string{trusted, "*"}}, {"null", []string{"null"}}} {
				parts := strings.SplitN(test.request+" ", " ", 3)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second) // ends a watch
				request, response := httptest.NewRequestWithContext(ctx, parts[0], parts[1], strings.NewReader(parts[2])), httptest.NewRecorder()
				request.Header = http.Header{"Origin": {from.origin}, "Sec-Fetch-Site": {"cross-site"}, "Authorization": {test.token}}
				if parts[0] == "OPTIONS" {
					request.Header.Set("Access-Control-Request-Method", "PUT")
					request.Header.Set("Access-Control-Request-Headers", "authorization,idempotency-key")
				}
				web.Handler(c.Node("a"), web.Config{Authorize: guest, CORSOrigins: from.listed}).ServeHTTP(response, request)
				cancel()
				status, allowed, header := test.others, "", response.Header()
				if from.origin == trusted && from.listed != nil {
					status, allowed = test.trusted, trusted
				}
				if response.Code != status || header.Get("Access-Control-Allow-Origin") != allowed || (header.Get("Vary") == "Origin") != (from.listed != nil) {
					t.Errorf("%s from %v: status %d, header %v", test.request, from, response.Code, header)
				}
				if exposed := header.Get("Access-Control-Expose-Headers"); allowed != "" && !(strings.Contains(exposed, "ETag") && strings.Contains(exposed, "Retry-After")) {
					t.Errorf("%s exposes %q", test.request, exposed)
				}
				if status == 204 && (header.Get("Access-Control-Allow-Methods") != "PUT" || header.Get("Access-Control-Allow-Headers") != "authorization,idempotency-key") {
					t.Errorf("preflight: %v", header)
				}
				if parts[1] == "/v1/query" && strings.Contains(response.Body.String(), "write") {
					t.Errorf("a query is called a write: %s", response.Body)
				}
			}
		}
	})
}

func TestCheckOrigin(t *testing.T) {
	for text, says := range map[string]string{
		"https://app.example": "", "http://localhost:5173": "", "http://[::1]:8080": "", "capacitor://localhost": "",
		"*": "wildcards", "https://*.example": "wildcards", "null": "not an origin", "app.example": "not an origin", "": "not an origin",
		"https://app.example/": "as https://app.example", "https://App.example:443": "as https://app.example",
	} {
		if err := web.CheckOrigin(text); (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
