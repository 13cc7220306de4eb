package catalog

import (
	"cmp"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/batches"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/recipes"
	"example.com/gstate/jepsen-like/internal/sim/transactions"
	"example.com/gstate/jepsen-like/internal/sim/visibility"
	"example.com/gstate/jepsen-like/internal/sim/watches"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Workloads returns the kinds that run a workload of the Go API, by name. absence is as in Options.
func Workloads(absence int) map[string]world.WorkloadKind {
	all := map[string]world.WorkloadKind{
		"lists":     {Load: func() world.Workload { return &transactions.Lists{} }, Enough: 150},
		"bookings":  {Load: func() world.Workload { return &transactions.Bookings{} }, Enough: 150},
		"registers": {Load: func() world.Workload { return transactions.NewRegisters() }, Enough: 300},
		"counter":   {Load: func() world.Workload { return &counter.Workload{} }, Enough: 300},
		"leases":    {Load: func() world.Workload { return &leases.Workload{} }, Enough: 50},
		"locks":     {Load: func() world.Workload { return recipes.NewMutexes() }, Enough: 12},
		"history":   {Load: func() world.Workload { return watches.NewHistory(uint64(cmp.Or(absence, watches.UsualAbsence))) }, Enough: 300},
		"watches":   {Load: func() world.Workload { return watches.New() }, Enough: 300},
	}
	all[batchesKind] = world.WorkloadKind{Load: func() world.Workload { return &batches.Workload{} }, Enough: 150}
	all[migrationsKind] = world.WorkloadKind{Load: func() world.Workload { return &transactions.Migrations{} }, Enough: 100}
	all[uniqueKind] = world.WorkloadKind{Load: func() world.Workload { return &transactions.Unique{} }, Enough: 100}
	all[visibility.Kind] = world.WorkloadKind{Load: func() world.Workload { return &visibility.Workload{} }, Enough: 70, Period: visibility.Period}
	for name, kind := range recipeKinds {
		kind.Period = recipePeriod
		all[name] = kind
	}
	return all
}

// These kinds run only if -kind names them.
const (
	batchesKind     = "batches"
	migrationsKind  = "migrations"
	reconcilersKind = "reconcilers"
	uniqueKind      = "unique"
)

// recipePeriod lets a cluster that stopped entirely restart between two faults, and its leases expire.
const recipePeriod = 2 * time.Second

// recipeKinds are the kinds that the simulate command runs under recipeFaults. The others have
// world.BasicFaults.
var recipeKinds = map[string]world.WorkloadKind{
	"semaphores": {Load: func() world.Workload { return recipes.NewSemaphores() }, Enough: 12},
	"rwlocks":    {Load: func() world.Workload { return recipes.NewRWMutexes() }, Enough: 12},
	"elections":  {Load: func() world.Workload { return &recipes.Elections{} }, Enough: 3},
	"partitions": {Load: func() world.Workload { return &recipes.Partitions{} }, Enough: 10},
	"schedules":  {Load: func() world.Workload { return recipes.NewSchedules() }, Enough: 5},
	"tasks":      {Load: func() world.Workload { return &recipes.Tasks{} }, Enough: 10},
	"ids":        {Load: func() world.Workload { return recipes.NewIDs() }, Enough: 20},
	"reactions":  {Load: func() world.Workload { return &recipes.Reactions{} }, Enough: 10},

	reconcilersKind: {Load: func() world.Workload { return &recipes.Reconcilers{} }, Enough: 50},
}
