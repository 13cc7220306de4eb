package service_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/tier"
)

func TestMemberThatCannotCatchUpServesSoon(t *testing.T) {
	tier.Long(t)
	for name, obstruct := range map[string]func(*members, *cluster.Config){
		"no leader and long timeouts": func(m *members, cfg *cluster.Config) {
			m.network.Isolate("c")
			cfg.HeartbeatTimeout = 10 * time.Second
		},
		"full disk": func(_ *members, cfg *cluster.Config) { cfg.DiskLow, cfg.DiskFull = 1<<61, 1<<60 },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "full disk" && runtime.GOOS == "windows" {
				t.Skip("free space is not measured on Windows")
			}
			synctest.Test(t, func(t *testing.T) {
				m := startMembers(t)
				m.put(t, paymentsPath, false)
				time.Sleep(time.Second)
				m.nodes["c"].Close()
				m.put(t, paymentsPath, true)
				cfg := m.configs["c"]
				obstruct(m, &cfg)
				r := run(t, cfg, service.Options{ServeWithoutQuorum: true}, servePayments)
				time.Sleep(4500 * time.Millisecond) // the replay after 1 s can restart the wait of 3 s
				r.expect("/readyz", "200 ready")
				r.expect("/payments", "200 false")
				r.stopWithin(time.Minute)
			})
		})
	}
}
