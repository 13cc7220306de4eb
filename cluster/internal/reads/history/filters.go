package history

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/resources/account"
)

const (
	// The filters may take 1/filterShare of the limit of the cache, in addition to it.
	filterShare = 4
	// filterEntryBytes is the size of a filterEntry in a growing slice.
	filterEntryBytes = 96
)

// filters keeps the path filters of a store's files, so that a reader need not load the files that lack its scope.
// They only save time, so a file for which there is no room has none. They yield to other work in fit, and not by being
// shed, because the account keeps polling the heap for as long as it has a job to shed.
type filters struct {
	// account pays for the filters. It may be nil.
	account *account.Account
	// scratch is the working memory of build, of up to maxFilterWords. A call owns it by swapping it for nil.
	scratch atomic.Pointer[pathFilter]

	mu      sync.Mutex
	entries []filterEntry // sorted, without overlaps
	bytes   int64
	// job holds bytes. It is nil up to freeBytes.
	job *account.Job
}

type filterEntry struct {
	span
	filter pathFilter
}

func filterMemory(words int) int64 { return filterEntryBytes + 8*int64(words) }

// search returns the position of the entry that has a change, or the position for such an entry. mu must be held.
func (f *filters) search(revision uint64) (i int, found bool) {
	i = sort.Search(len(f.entries), func(i int) bool { return f.entries[i].last >= revision })
	return i, i < len(f.entries) && f.entries[i].has(revision)
}

// find returns the entry that has a change, or the zero entry.
func (f *filters) find(revision uint64) filterEntry {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, found := f.search(revision)
	if !found {
		return filterEntry{}
	}
	return f.entries[i]
}

// limit returns the memory that the filters may take now.
func (f *filters) limit() int64 {
	if f.account == nil {
		return maxCacheBytes / filterShare
	}
	return cacheLimit(f.account.Stats()) / filterShare
}

// admits reports whether a file lacks a filter, and there is room for one of the given length. mu must be held.
func (f *filters) admits(file span, words int) bool {
	_, found := f.search(file.last)
	return !found && f.bytes+filterMemory(words) <= f.limit()
}

// build returns the filter of seg, or nil if add might not keep it. A segment of skipped revisions has none, because
// readers must tell it from one that lacks their scope.
func (f *filters) build(seg segment) pathFilter {
	f.mu.Lock()
	wanted := len(seg.body) > 0 && f.admits(seg.span, filterWords(seg))
	f.mu.Unlock()
	if !wanted {
		return nil
	}
	scratch := cmp.Or(f.scratch.Swap(nil), new(pathFilter))
	defer f.scratch.Store(scratch)
	return newPathFilter(seg, scratch)
}

// add keeps the filter of a file, unless it is nil or there is no room.
func (f *filters) add(file span, filter pathFilter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if filter == nil || !f.admits(file, len(filter)) {
		return
	}
	i, _ := f.search(file.last)
	f.entries = slices.Insert(f.entries, i, filterEntry{file, filter})
	f.setBytes(f.bytes + filterMemory(len(filter)))
}

// remove drops the filter of a file, if it has one.
func (f *filters) remove(file span) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, found := f.search(file.last)
	if found {
		f.setBytes(f.bytes - filterMemory(len(f.entries[i].filter)))
		f.entries = slices.Delete(f.entries, i, i+1)
	}
}

// fit drops the oldest filters until the others are within the limit.
func (f *filters) fit() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes <= freeBytes {
		return
	}
	count, bytes := 0, f.bytes
	for limit := f.limit(); bytes > limit; count++ {
		bytes -= filterMemory(len(f.entries[count].filter))
	}
	if count > 0 {
		f.entries = slices.Clone(f.entries[count:])
		f.setBytes(bytes)
	}
}

// FilterMemory returns what the store's path filters hold of the memory account. A nil Store has none.
func (s *Store) FilterMemory() int64 {
	if s == nil {
		return 0
	}
	s.filters.mu.Lock()
	defer s.filters.mu.Unlock()
	return s.filters.job.Held(account.History)
}

// setBytes records the memory of the entries in the account. mu must be held.
func (f *filters) setBytes(bytes int64) {
	f.bytes = bytes
	switch {
	case bytes <= freeBytes:
		f.job.End()
		f.job = nil
	case f.job == nil:
		f.job = f.account.Begin()
	}
	f.job.Record(account.History, bytes)
}
