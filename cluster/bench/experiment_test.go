package main

import (
	"fmt"
	"net"
	"net/rpc"
	"testing"
)

// recordingWorker is a fake Worker with a fixed role. It records the number of clients in its last load.
type recordingWorker struct {
	leads   bool
	clients int
}

func (w *recordingWorker) Leads(_ struct{}, leads *bool) error {
	*leads = w.leads
	return nil
}

func (w *recordingWorker) Run(load Load, done *LoadResult) error {
	w.clients = load.Clients
	*done = LoadResult{Operations: 1, Latencies: newHistogram().Export()}
	return nil
}

func recordingFleet(t *testing.T, system string, leader int) (*fleet, []recordingWorker) {
	t.Helper()
	f, workers := &fleet{system: system}, make([]recordingWorker, nodes)
	workers[leader].leads = true
	for number := range workers {
		server := rpc.NewServer()
		if err := server.RegisterName("Worker", &workers[number]); err != nil {
			t.Fatal(err)
		}
		clientEnd, serverEnd := net.Pipe()
		go server.ServeConn(serverEnd)
		client := rpc.NewClient(clientEnd)
		t.Cleanup(func() { client.Close() })
		f.processes = append(f.processes, &process{Client: client})
	}
	return f, workers
}

func TestPlacementOfClientsDoesNotDependOnTheElection(t *testing.T) {
	for _, tc := range []struct {
		system                        string
		clients, onLeader, onFollower int
	}{
		{"gstate", 1, 1, 0},
		{"gstate", 16, 6, 5},
		{"raft-packed", 16, 16, 0},
	} {
		for leader := range nodes {
			t.Run(fmt.Sprintf("%s/clients=%d/leader=%d", tc.system, tc.clients, leader), func(t *testing.T) {
				f, workers := recordingFleet(t, tc.system, leader)
				at, err := f.placements(t.Context(), []string{"all"})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := f.load(t.Context(), at[0].numbers, Load{Kind: Writes, Clients: tc.clients}); err != nil {
					t.Fatal(err)
				}
				for number, w := range workers {
					want := tc.onFollower
					if w.leads {
						want = tc.onLeader
					}
					if w.clients != want {
						t.Errorf("node %d ran %d clients, want %d", number, w.clients, want)
					}
				}
			})
		}
	}
}
