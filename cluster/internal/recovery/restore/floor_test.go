package restore

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Clusters are lost and restored from any earlier backup, and write at a tenth of the
// clock's rate, which is more than any has been measured to do.
func TestRestoresNeverReuseRevisions(t *testing.T) {
	type backup struct {
		taken    time.Time
		revision uint64
	}
	random := rand.New(rand.NewPCG(1, 2))
	now, revision := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), uint64(0)
	var backups []backup
	work := func() {
		d := time.Duration(1+random.IntN(100_000)) * time.Millisecond
		now, revision = now.Add(d), revision+uint64(d.Microseconds()/10)
	}
	for range 10_000 {
		work()
		backups = append(backups, backup{now, revision})
		work()
		b := backups[random.IntN(len(backups))]
		floor := revisionFloor(now, b.taken, b.revision)
		if floor <= revision || floor >= 1<<53 {
			t.Fatalf("at %v, revision %d is followed by %d", now, revision, floor)
		}
		revision = floor
	}
}

func TestRevisionFloorWithAWrongClock(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	right := uint64(year(2026).UnixMicro())
	for name, c := range map[string]struct {
		now, taken     time.Time
		revision, want uint64
	}{
		"never set":               {year(1970), year(2026), 7, right},
		"never set on both":       {year(1970), year(1970), 7, 7 + blindJump},
		"behind, restored before": {year(2020), year(2026), right, right + blindJump},
		"centuries ahead":         {year(2400), year(2026), 7, right},
		"a second behind":         {year(2026).Add(-time.Second), year(2026), right - 5_000_000, right},
		"backup without a time":   {year(2026), time.Time{}, 7, right},
		"revisions ahead":         {year(2026), year(2026).Add(-time.Second), 2 * right, 2*right + blindJump + 1_000_000},
		"ahead, without a time":   {year(2026), time.Time{}, 2 * right, 2*right + blindJump},
	} {
		if got := revisionFloor(c.now, c.taken, c.revision); got != c.want {
			t.Errorf("%s: the floor is %d, want %d", name, got, c.want)
		}
	}
}
