package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// Prune deletes the backups of latest's source that the retention no longer needs, and the remnants
// of its failed uploads. It continues past a backup that cannot be deleted, and returns the last error.
func (a *Archive) Prune(ctx context.Context, latest Entry) error {
	entries, err := a.List(ctx)
	for _, e := range expired(entries, latest, cmp.Or(a.Recent, DefaultRecent), cmp.Or(a.Daily, DefaultDaily)) {
		if ctx.Err() == nil && !errors.Is(err, errStalled) {
			err = cmp.Or(a.delete(ctx, e), err)
		}
	}
	return err
}

func (a *Archive) delete(ctx context.Context, e Entry) error {
	t := newTransfer(ctx)
	defer t.end()
	for _, name := range e.objects {
		if err := a.Store.Delete(t.ctx, name); err != nil {
			return t.explain("deleting "+name, err)
		}
	}
	return nil
}

// expired returns the entries that the retention no longer needs after latest was verified: of those
// that precede it and have its source, all but the given number of recent ones and the last one of
// each of the given number of UTC days. Only days with a backup count, and only backups with items,
// so neither idleness nor an emptied tree displaces a backup.
func expired(entries []Entry, latest Entry, recent, daily int) (old []Entry) {
	first := slices.IndexFunc(entries, func(e Entry) bool { return e.Name == latest.Name })
	if first < 0 {
		return nil // the store's listing lags
	}
	days := map[string]bool{}
	for _, e := range entries[first:] {
		if e.Source != latest.Source {
			continue
		}
		keep := e.Name == latest.Name
		if e.Verified && e.Items > 0 {
			if day := e.Time.Format(time.DateOnly); !days[day] && len(days) < daily {
				days[day], keep = true, true
			}
			keep = keep || recent > 0
			recent--
		}
		if !keep {
			old = append(old, e)
		}
	}
	return old
}
