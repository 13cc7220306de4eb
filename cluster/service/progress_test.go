package service_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestReadinessReportsProgressBeforeTheNodeHasOpened(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		m := startMembers(t)
		m.put(t, tree.Path{"large"}, strings.Repeat("x", 100_000))
		time.Sleep(time.Second) // otherwise a follower's snapshot may lack the value, which then follows as an entry
		began := time.Now()
		for _, from := range []string{"a", "b", "c"} {
			m.network.Latency(from, "mirror", func(size int) time.Duration {
				if size < 10_000 {
					return 0
				}
				return max(0, 10*time.Second-time.Since(began))
			})
		}
		cfg := cluster.Config{Mirror: true, Join: []string{"a:7000"}, MirrorToken: "secret", Network: m.network.Host("mirror")}
		r := run(t, cfg, service.Options{}, nil)
		time.Sleep(4 * time.Second)
		if got := r.get("/readyz"); strings.Contains(got, "snapshot") {
			t.Errorf("after 4 s, GET /readyz: %s", got)
		}
		time.Sleep(2 * time.Second)
		for _, path := range []string{"/readyz", "/readyz/node", "/orders"} {
			r.expect(path, "503 receiving a snapshot from member")
		}
		time.Sleep(20 * time.Second)
		r.expect("/readyz", "200 ready")
		r.stopWithin(time.Minute)
	})
}
