package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
)

// A cluster with an empty store needs all members, and an ordered deploy starts each only when the one before is ready.
func TestServiceTurnsReadyWhileItsFirstRestoreFails(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		archive := &backup.Archive{Store: backup.Dir(t.TempDir())}
		network, backups := memnet.New(), cluster.BackupConfig{To: archive, RestoreFrom: archive}
		peers := []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
		for _, id := range []string{"a", "b", "mirror", "c"} {
			cfg := cluster.Config{ID: id, Dir: t.TempDir(), Peers: peers, Backups: backups}
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Second/4, time.Second/4 // a slow election counts as an outage
			if id == "mirror" {
				cfg = cluster.Config{Mirror: true, Join: []string{"a:7000"}}
			}
			cfg.MirrorToken, cfg.Network = "secret", network.Host(id)
			if id == "a" { // so that a and b bootstrap without c
				err := cluster.Init(cfg)
				if err != nil {
					t.Fatal(err)
				}
			}
			r := run(t, cfg, service.Options{ServeWithoutQuorum: true}, nil)
			defer r.stopWithin(time.Minute)
			time.Sleep(15 * time.Second)
			r.expect("/readyz", "200 ready")
			switch id {
			case "b":
				r.expect("/readyz/node", "503 yet to restore")
			case "c":
				r.expect("/readyz/node", "200 ready")
			}
		}
	})
}
