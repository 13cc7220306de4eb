package account

// pinnedBytes is memory of the kind Watches that the account can neither refuse nor shed. inHeap omits the promised part.
type pinnedBytes struct{ total, inHeap int64 }

// Pin sets whether what the job now holds as Watches belongs to a view or an index. Such memory grows without
// limit, so it reduces the watches' share instead of filling it. Otherwise a watch that began before the growth
// would be refused at the service's next start. Call Pin again whenever that memory changes.
func (j *Job) Pin(pinned bool) {
	if j == nil {
		return
	}
	a := j.account
	a.lock()
	defer a.mu.Unlock()
	var bytes pinnedBytes
	if pinned {
		bytes = pinnedBytes{j.held[Watches], j.held[Watches] - j.promised}
	}
	a.setPinned(j, bytes)
}

// setPinned sets the pinned part of what j holds. mu must be held.
func (a *Account) setPinned(j *Job, bytes pinnedBytes) {
	if bytes != j.pinned {
		a.mu.pinned.total += bytes.total - j.pinned.total
		a.mu.pinned.inHeap += bytes.inHeap - j.pinned.inHeap
		j.pinned = bytes
		a.setCapacity()
	}
}
