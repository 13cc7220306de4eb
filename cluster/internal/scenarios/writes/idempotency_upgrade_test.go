package writes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// Feature level 8 changes how keys are stored. After each step, every node gets a new write and all earlier ones again.
func TestRepeatedWriteIsAppliedOnceThroughoutAnUpgrade(t *testing.T) {
	tier.Long(t)
	const before protocol.Level = 7
	short := func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
	testcluster.Run(t, 0, short, func(t *testing.T, v *testcluster.Virtual) {
		var first []string
		send := func(id string, key int) string {
			request := httptest.NewRequest("POST", "/v1/transaction", strings.NewReader(`{"then":[{"add":"n","value":1}]}`))
			request.Header.Set("Idempotency-Key", fmt.Sprint(key))
			response := httptest.NewRecorder()
			web.Handler(v.Nodes[id], web.Config{Authorize: policy.Everyone}).ServeHTTP(response, request)
			if response.Code != http.StatusOK {
				t.Fatalf("key %d at %s: status %d, %s", key, id, response.Code, response.Body)
			}
			return response.Body.String()
		}
		check := func(step string, level protocol.Level) {
			v.MustBeAt(uint64(level))
			for _, id := range []string{"a", "b", "c"} {
				first = append(first, send(id, len(first)))
				for key, want := range first {
					if got := send(id, key); got != want {
						t.Fatalf("%s: key %d at %s: got %s, want %s", step, key, id, got, want)
					}
				}
			}
			v.Converged()
			if n, _ := v.Nodes["a"].Tree().Get(tree.Path{"n"}); n.Value().Int() != int64(len(first)) {
				t.Fatalf("%s: %d writes were applied %v times", step, len(first), n.Value())
			}
		}
		v.StartAt(before)
		check("before the upgrade", before)
		v.Upgrade("a")
		v.Upgrade("b")
		check("with mixed releases", before)
		v.Stop("a")
		v.Releases["a"] = before
		v.Start("a")
		check("after a rollback", before)
		v.Upgrade("a")
		v.Upgrade("c")
		check("after the raise", protocol.KnownLevel)

		v.Stop("c")
		for range 5 { // the others discard the entries that c lacks
			first = append(first, send(v.Leader(), len(first)))
			time.Sleep(time.Minute)
		}
		v.Start("c")
		check("after the leader's snapshot", protocol.KnownLevel)

		for _, id := range []string{"a", "b", "c"} {
			v.Stop(id)
		}
		v.StartAll()
		check("after a restart", protocol.KnownLevel)
	})
}
