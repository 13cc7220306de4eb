package account

// TryReserve is like [Job.Reserve], but reports false instead of waiting, and never overdraws.
func (j *Job) TryReserve(kind Kind, bytes int64) bool {
	if j == nil {
		return true
	}
	a := j.account
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) > 0 || a.mu.used.Total()+bytes > a.mu.capacity {
		return false
	}
	a.add(j, kind, bytes)
	return true
}

// Charge adds bytes to what the job holds, whether or not they fit. It does not block, so the
// caller must bound them.
func (j *Job) Charge(kind Kind, bytes int64) {
	if j == nil {
		return
	}
	j.account.mu.Lock()
	defer j.account.mu.Unlock()
	j.account.add(j, kind, bytes)
}

// Forfeit lets another job become the overdrawn one, if j is. j keeps what it holds. A job calls
// it when it waits for something that may never happen and that shedding cannot interrupt.
func (j *Job) Forfeit() {
	if j == nil {
		return
	}
	a := j.account
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.overdrawn == j {
		a.mu.overdrawn = nil
		a.serveQueue()
	}
}
