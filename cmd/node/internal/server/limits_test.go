package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestConnectionLimitLeavesRoomForTheWatches(t *testing.T) {
	for flags, want := range map[string]int{
		"--memory-budget=64000000":                    1536,
		"--memory-budget=1000000000":                  4096,
		"--memory-budget=1000000000 --max-watches=10": 4096,
		"--max-watches=10000":                         15000,
		"--max-watches=10000 --max-connections=30000": 30000,
		"--max-connections=8":                         8,
	} {
		config, err := parseRunConfig(t, strings.Fields("--dev "+flags)...)
		if got := config.limits.connectionLimit(config.Config); err != nil || got != want {
			t.Errorf("%s: %d connections and error %v, want %d", flags, got, err, want)
		}
	}
}

func TestInvalidLimitsAreNamed(t *testing.T) {
	for _, flag := range []string{"--max-watches 0", "--max-watches 2000000000", "--max-caller-watches -1", "--max-query-work -1", "--max-connections 7", "--max-connections -1"} {
		if _, err := parseRunConfig(t, strings.Fields("--dev "+flag)...); err == nil || !strings.Contains(err.Error(), flag+": want") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

func TestTheLimitOfACallersWatchesReachesTheAPI(t *testing.T) {
	config, err := parseRunConfig(t, "--dev", "--max-caller-watches=1")
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		handler := config.admin(policy.Everyone).Handler(c.Node("a"))
		var watches sync.WaitGroup
		defer watches.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, test := range []struct {
			caller string
			status int
		}{{"anna", http.StatusOK}, {"anna", http.StatusTooManyRequests}, {"bob", http.StatusOK}} {
			watches.Go(func() {
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequestWithContext(cluster.WithAuthor(ctx, test.caller), "GET", "/v1/watch?path=a", nil))
				if response.Code != test.status {
					t.Errorf("watch of %s: status %d, want %d", test.caller, response.Code, test.status)
				}
			})
			synctest.Wait()
		}
	})
}

func TestRunAcceptsBatches(t *testing.T) {
	config, err := parseRunConfig(t, "--dev")
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		response := httptest.NewRecorder()
		request := httptest.NewRequest("POST", "/v1/batch", strings.NewReader(`{"calls":[{"method":"GET","url":"/v1/state/"}]}`))
		config.admin(policy.Everyone).Handler(c.Node("a")).ServeHTTP(response, request)
		if response.Code != http.StatusOK {
			t.Errorf("status %d: %s", response.Code, response.Body)
		}
	})
}

func TestLimitsReachTheAPI(t *testing.T) {
	config, err := parseRunConfig(t, "--dev", "--max-watches=1025", "--max-query-work=20")
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		if _, err := c.Node("a").Set(t.Context(), tree.Path{"large"}, make([]int, 100)); err != nil {
			t.Fatal(err)
		}
		handler := config.admin(policy.Everyone).Handler(c.Node("a"))
		var watches sync.WaitGroup
		defer watches.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		watch := func(path string, count, status int) {
			for range count {
				watches.Go(func() {
					response := httptest.NewRecorder()
					if handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/v1/watch?path="+path, nil)); response.Code != status {
						t.Errorf("watch of %s: status %d, want %d", path, response.Code, status)
					}
				})
			}
			synctest.Wait()
		}
		watch("large", 1, http.StatusRequestEntityTooLarge)
		watch("small", web.DefaultMaxWatches+1, http.StatusOK)
		watch("small", 1, http.StatusTooManyRequests)
	})
}
