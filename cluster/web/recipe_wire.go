package web

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Any program can write below a recipe, so the functions here bound all that they take from the tree.
const maxShownValueBytes, maxShownTextBytes = 4096, 1024

// shownBytes returns the size of a value in a listing, or 0 if the listing omits it.
func shownBytes(item tree.Item) int64 {
	if size := tree.Internals.EncodedBytes(item); size <= maxShownValueBytes {
		return size
	}
	return 0
}

func shownValue(item tree.Item) json.RawMessage {
	var text bytes.Buffer
	if tree.Internals.EncodedBytes(item) > maxShownValueBytes || item.WriteJSON(&text) != nil {
		return nil
	}
	return text.Bytes()
}

func shownText(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxShownTextBytes)], "")
}

// shownTime returns the nearest time that RFC 3339 can express in UTC.
func shownTime(t time.Time) time.Time {
	if last := time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC); t.After(last) {
		return last
	} else if t.Before(time.Time{}) {
		return time.Time{}
	}
	return t.UTC()
}

// setState stores a state in r.
func setState(r *api.Recipe, state recipe.State, detailed bool) {
	r.State = state.Summary
	switch {
	case state.Lock != nil:
		r.Lock = lockStateOf(state.Lock)
	case state.Queue != nil:
		s := state.Queue
		r.Queue = &api.QueueState{Waiting: s.Waiting, Running: s.Running, Delayed: s.Delayed, Dead: s.Dead, OldestAge: s.OldestAge.Seconds(), Paused: s.Paused}
	case state.Schedule != nil:
		r.Schedule = scheduleStateOf(state.Schedule)
	case state.Partitions != nil:
		r.Partitions = partitionsStateOf(state.Partitions, detailed)
	}
}

func lockStateOf(s *recipe.LockStatus) *api.LockState {
	state := &api.LockState{Holding: s.Holding, Waiting: s.Waiting, Limit: s.Limit, Entries: make([]api.LockEntry, len(s.Entries))}
	for i, e := range s.Entries {
		state.Entries[i] = api.LockEntry{
			Key: e.Key, Token: e.Token, Holds: e.Holds, Shared: e.Shared, Owner: e.Owner, Value: shownValue(e.Value), Since: shownTime(e.Since), TTL: e.TTL.Seconds(),
		}
	}
	return state
}

func scheduleStateOf(s *recipe.ScheduleStatus) *api.ScheduleState {
	state := &api.ScheduleState{
		Next: shownTime(s.Next), Overdue: s.Overdue(time.Now()).Seconds(), Attempts: s.Attempts, Running: s.Running, Requested: s.Requested, Paused: s.Paused,
	}
	if last := s.Last; !last.Time.IsZero() {
		state.Last = &api.Firing{Time: shownTime(last.Time), Finished: shownTime(last.Finished), Error: shownText(last.Error), Manual: last.Manual}
	}
	return state
}

func partitionsStateOf(a *recipe.Assignment, detailed bool) *api.PartitionsState {
	unowned := a.Unowned()
	state := &api.PartitionsState{Count: a.Count(), Unowned: len(unowned), Instances: len(a.Instances)}
	if !detailed {
		return state
	}
	owned := map[string][]int{}
	for _, instance := range a.Instances {
		owned[instance.Name] = []int{}
	}
	for partition, owner := range a.Owners {
		owner = shownText(owner)
		if owner != "" {
			owned[owner] = append(owned[owner], partition)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(owned))[:min(len(owned), MaxListed)] {
		state.Owners = append(state.Owners, api.PartitionOwner{Instance: name, Partitions: owned[name]})
	}
	state.UnownedPartitions = unowned
	return state
}
