package world

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// BasicFaults are the faults that every workload of the Go API tolerates. They leave the members,
// disks and clocks as they are, on which the checkers' time bounds and the replay of the log rely.
var BasicFaults = []string{
	nemesis.KillName, nemesis.RestartName, blackoutName,
	nemesis.PartitionOneName, nemesis.PartitionHalvesName, nemesis.PartitionBridgeName, nemesis.PartitionOneWayName,
	nemesis.LinkSlowName, nemesis.LostRepliesName, nemesis.DeceptionName,
}

// ServiceFaults are all faults of the kind swarm.Service.
func ServiceFaults(f *Fleet, l *Links, operator *client.Operator) []nemesis.Nemesis {
	return slices.Concat(NodeAndNetworkFaults(f, l), DiskFaults(f), nemesis.OfClocks(f), MemberFaults(f, operator), nemesis.OfMirrors(f, l.ZonedLinks))
}

// DiskFaults returns the faults that need files.
func DiskFaults(f *Fleet) []nemesis.Nemesis {
	return slices.Concat(nemesis.OfDisks(f), nemesis.OfFiles(f))
}

// NodeAndNetworkFaults returns the faults that need no files.
func NodeAndNetworkFaults(f *Fleet, l *Links) []nemesis.Nemesis {
	return slices.Concat(nemesis.OfNodes(f), nemesis.OfServices(f), nemesis.OfNetwork(l), ownFaults(f, l))
}

// Possible returns the run's faults except the unavailable ones. A ring needs more than three
// nodes, and disk faults need the overlay.
func (w *World) Possible(all []nemesis.Nemesis) []string {
	return slices.DeleteFunc(w.Run.Faults(), func(name string) bool {
		at := slices.IndexFunc(all, func(fault nemesis.Nemesis) bool { return fault.Name() == name })
		return at >= 0 && all[at].Available() != nil
	})
}

// HasTrueClocks reports whether the run has no clock faults.
func (w *World) HasTrueClocks() bool {
	return !slices.ContainsFunc(nemesis.OfClocks(nil), func(fault nemesis.Nemesis) bool { return slices.Contains(w.Run.Nemeses, fault.Name()) })
}

// schedule returns the nemesis of service runs, which logs its faults.
func (f *Fleet) schedule(faults []nemesis.Nemesis) nemesis.Schedule {
	no := func() bool { return false }
	return nemesis.Schedule{
		Faults: faults, Nodes: f.IDs(), Mirrors: f.MirrorIDs, Period: cmp.Or(f.Run.Period, time.Second), Rests: no, Interrupted: no,
		Random: func(kind nemesis.Kind) *rand.Rand {
			return rand.New(rand.NewPCG(f.Run.Seed, 1<<32+uint64(kind[0])<<8+uint64(kind[1])))
		},
		FindLeader: func(context.Context) string {
			leader, _ := f.Leader()
			if !slices.Contains(f.IDs(), leader) {
				return ""
			}
			return leader
		},
		Record: func(function history.Function, node, detail string) {
			if f.Log != nil {
				fmt.Fprintln(f.Log, "at", f.Clock(), function, node, detail)
			}
		},
	}
}
