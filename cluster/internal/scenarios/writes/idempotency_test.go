package writes

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

func TestClientWritesWithoutKeysUntilTheUpgradeEnds(t *testing.T) {
	testcluster.RunUpgrade(t, "c", func(t *testing.T, v *testcluster.Virtual) {
		v.MustApply(v.Leader(), cluster.Put(tree.Path{"data"}, true))
		v.Stop("c") // the level cannot rise, and nobody can tell when it will
		v.Leader()
		nodes, _ := client.New(client.Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(web.Handler(v.Nodes["a"], web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		add := func(options ...client.Option) (string, error) {
			result, err := nodes.Transact(t.Context(), client.Transaction{Then: []client.Op{client.Add(tree.Path{"n"}, 1)}}, options...)
			if err != nil {
				return "", err
			}
			return string(result.Results[0]), nil
		}
		began := time.Now()
		if sum, err := add(); sum != "1" || time.Since(began) > 2*time.Second {
			t.Errorf("after %v: sum %s, error %v", time.Since(began), sum, err)
		}
		if _, err := add(client.IdempotencyKey("k")); !errors.Is(err, client.ErrLevel) {
			t.Errorf("a key of the caller's own: %v", err)
		}
		// A program for an earlier release may have sent the header all along.
		for value := range 2 {
			request, response := httptest.NewRequest("PUT", "/v1/state/m", strings.NewReader(fmt.Sprint(value))), httptest.NewRecorder()
			request.Header.Set("Idempotency-Key", "same")
			web.Handler(v.Nodes["a"], web.Config{Authorize: policy.Everyone}).ServeHTTP(response, request)
			if m, _ := v.Nodes["a"].Tree().Get(tree.Path{"m"}); !m.Exists() || m.Value().Int() != int64(value) {
				t.Errorf("with an ignored key: status %d, %s", response.Code, response.Body)
			}
		}
		delete(v.Releases, "c")
		v.Start("c")
		time.Sleep(time.Minute)
		for range 2 {
			if sum, err := add(client.IdempotencyKey("k")); sum != "2" {
				t.Errorf("sum %s, error %v", sum, err)
			}
		}
	})
}
