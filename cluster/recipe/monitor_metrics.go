package recipe

import (
	"maps"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster"
)

// withoutSamples returns only the descriptions of all metrics.
func withoutSamples() []cluster.Metric {
	totals := totalMetrics(nil, nil, lockTotals{})
	for i := range totals {
		totals[i].Samples = nil
	}
	return slices.Concat(totals, newSeries(queueGauges).metrics(), newSeries(scheduleGauges).metrics(),
		newSeries(partitionGauges).metrics(), newSeries(reconcilerGauges).metrics())
}

// totalMetrics returns the metrics that have no path.
func totalMetrics(paths, grouped map[string]int, locks lockTotals) []cluster.Metric {
	byKind := func(name, help string, counts map[string]int) cluster.Metric {
		m := cluster.Metric{Name: name, Help: help, Kind: cluster.Gauge, Label: "kind"}
		for _, kind := range slices.Sorted(maps.Keys(counts)) {
			m.Samples = append(m.Samples, cluster.Sample{Label: kind, Value: float64(counts[kind])})
		}
		return m
	}
	total := func(name, help string, count int) cluster.Metric {
		return cluster.Metric{Name: name, Help: help, Kind: cluster.Gauge, Samples: []cluster.Sample{{Value: float64(count)}}}
	}
	return []cluster.Metric{
		byKind("gstate_recipe_paths", "Recipes in use, by kind.", paths),
		byKind("gstate_recipe_grouped_paths", "Recipes that have no series of their own, by kind.", grouped),
		total("gstate_recipe_lock_holders", "Holders of all locks, elections and semaphores.", locks.holders),
		total("gstate_recipe_lock_waiters", "Waiters of all locks, elections and semaphores.", locks.waiters),
		total("gstate_recipe_lock_max_waiters", "Waiters of the lock, election or semaphore that has the most.", locks.mostWaiters),
	}
}

type queueReading struct {
	QueueStats
	rates    cluster.QueueRates
	measured bool
}

func (q queueReading) ifMeasured(rate float64) float64 {
	if !q.measured {
		return math.NaN()
	}
	return rate
}

var queueGauges = []gauge[queueReading]{
	{name: "gstate_recipe_queue_waiting_tasks", help: "Tasks that wait for a worker.",
		value: func(q queueReading) float64 { return float64(q.Waiting) }},
	{name: "gstate_recipe_queue_running_tasks", help: "Tasks that a worker owns.",
		value: func(q queueReading) float64 { return float64(q.Running) }},
	{name: "gstate_recipe_queue_delayed_tasks", help: "Tasks that are not due yet, including failed ones in their backoff.",
		value: func(q queueReading) float64 { return float64(q.Delayed) }},
	{name: "gstate_recipe_queue_oldest_age_seconds", help: "Time for which the oldest waiting task has waited, or 0 while the queue is paused.",
		value: func(q queueReading) float64 { return q.OldestAge.Seconds() * oneIf(!q.Paused) }, maximum: true, trouble: 60},
	{name: "gstate_recipe_queue_dead_tasks", help: "Dead letters.",
		value: func(q queueReading) float64 { return float64(q.Dead) }, trouble: 1},
	{name: "gstate_recipe_queue_paused", help: "1 if the queue is paused, otherwise 0.",
		value: func(q queueReading) float64 { return oneIf(q.Paused) }},
	{name: "gstate_recipe_queue_put_per_second", help: "Rate of new tasks in the last minute.",
		value: func(q queueReading) float64 { return q.ifMeasured(q.rates.Put) }},
	{name: "gstate_recipe_queue_done_per_second", help: "Rate of acknowledged, canceled and purged tasks in the last minute.",
		value: func(q queueReading) float64 { return q.ifMeasured(q.rates.Done) }},
	{name: "gstate_recipe_queue_dead_per_second", help: "Rate of new dead letters in the last minute.",
		value: func(q queueReading) float64 { return q.ifMeasured(q.rates.Dead) }},
}

type scheduleReading struct {
	overdue, running time.Duration
	failed, paused   bool
}

func readSchedule(s ScheduleStatus, malformed bool, now time.Time) scheduleReading {
	r := scheduleReading{overdue: s.Overdue(now), failed: (malformed || s.Last.Error != "") && !s.Paused, paused: s.Paused}
	if s.Running && !s.Next.IsZero() {
		r.running = max(now.Sub(s.Next), 0)
	}
	return r
}

var scheduleGauges = []gauge[scheduleReading]{
	{name: "gstate_recipe_schedule_overdue_seconds", help: "Time since the next firing should have started, or 0 while the schedule is running or paused.",
		value: func(s scheduleReading) float64 { return s.overdue.Seconds() }, maximum: true, trouble: 60},
	{name: "gstate_recipe_schedule_running_seconds", help: "Time since the scheduled firing in progress was due, or 0 if there is none.",
		value: func(s scheduleReading) float64 { return s.running.Seconds() }, maximum: true},
	{name: "gstate_recipe_schedule_failed", help: "1 if the last firing failed or the status is malformed, and the schedule is not paused, otherwise 0.",
		value: func(s scheduleReading) float64 { return oneIf(s.failed) }, trouble: 1},
	{name: "gstate_recipe_schedule_paused", help: "1 if the schedule is paused, otherwise 0.",
		value: func(s scheduleReading) float64 { return oneIf(s.paused) }},
}

type partitionsReading struct{ count, unowned, instances int }

var partitionGauges = []gauge[partitionsReading]{
	{name: "gstate_recipe_partitions", help: "Partitions in the set.",
		value: func(p partitionsReading) float64 { return float64(p.count) }},
	{name: "gstate_recipe_partitions_unowned", help: "Partitions without an owner. These are all partitions for a day after the last instance has gone.",
		value: func(p partitionsReading) float64 { return float64(p.unowned) }, trouble: 1},
	{name: "gstate_recipe_partitions_instances", help: "Instances that serve the set.",
		value: func(p partitionsReading) float64 { return float64(p.instances) }},
}

type reconcilerReading struct {
	waiting, failing, givenUp int
	oldest                    time.Duration
}

var reconcilerGauges = []gauge[reconcilerReading]{
	{name: "gstate_recipe_reconciler_waiting_entries", help: "Entries that are due for a call, whatever its cause, on instances where one has waited for a second, or whose call has run for a minute.",
		value: func(r reconcilerReading) float64 { return float64(r.waiting) }},
	{name: "gstate_recipe_reconciler_failing_entries", help: "Entries whose last call has failed, and will be retried.",
		value: func(r reconcilerReading) float64 { return float64(r.failing) }, trouble: 1},
	{name: "gstate_recipe_reconciler_oldest_age_seconds", help: "Time for which the oldest waiting or failing entry has waited or failed.",
		value: func(r reconcilerReading) float64 { return r.oldest.Seconds() }, maximum: true, trouble: 60},
	{name: "gstate_recipe_reconciler_given_up_entries", help: "Entries whose last call has returned GiveUp. They count neither as failing nor toward the age.",
		value: func(r reconcilerReading) float64 { return float64(r.givenUp) }},
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
