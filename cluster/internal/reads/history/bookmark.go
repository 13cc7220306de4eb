package history

import (
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
)

const (
	// bookmarkTime is how long a bookmark waits for the request of the next page.
	bookmarkTime = 5 * time.Second
	maxBookmarks = 64
	// bookmarkShare limits all bookmarks to 1/bookmarkShare of the account.
	bookmarkShare = 3
)

// bookmarks keeps the trees at which listings have stopped, so that the next page starts there
// instead of undoing all newer changes again. The client names only a revision, as it always has.
type bookmarks struct {
	mu   sync.Mutex
	kept []*bookmark // oldest first
}

type bookmark struct {
	past  *past
	job   *account.Job
	timer *time.Timer
}

// keep holds p for a while. It charges p without waiting, because the caller is about to release it.
func (b *bookmarks) keep(a *account.Account, p *past) {
	limit := int64(1 << 62)
	if a != nil {
		limit = a.Stats().Capacity / bookmarkShare
	}
	if p.bytes > limit {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, bytes := len(b.kept)-1, p.bytes; i >= 0; i-- {
		if bytes += b.kept[i].past.bytes; bytes > limit || len(b.kept)-i >= maxBookmarks {
			b.remove(i)
		}
	}
	mark := &bookmark{past: p, job: a.Begin()}
	mark.timer = time.AfterFunc(bookmarkTime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if i := slices.Index(b.kept, mark); i >= 0 {
			b.remove(i)
		}
	})
	mark.job.Charge(account.History, p.bytes)
	keep(mark.job, p.base)
	mark.job.OnShed(func(error) { mark.timer.Reset(0) })
	b.kept = append(b.kept, mark)
}

func (b *bookmarks) remove(i int) {
	b.kept[i].job.End()
	b.kept[i].timer.Stop()
	b.kept[i].past = nil // the runtime holds a stopped timer for a while
	b.kept = slices.Delete(b.kept, i, i+1)
}
