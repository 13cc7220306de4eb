package backup

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestRetention(t *testing.T) {
	type taken struct {
		hour, items int
		source      uint64
		unverified  bool
	}
	own := func(hours ...int) (list []taken) {
		for _, hour := range hours {
			list = append(list, taken{hour: hour, items: 1})
		}
		return list
	}
	for _, test := range []struct {
		name                  string
		backups               []taken
		latest, recent, daily int
		kept                  []int
	}{
		{"recent ones", own(1, 2, 3, 4), 4, 2, -1, []int{3, 4}},
		{"the last of each day", own(1, 23, 24, 47, 48, 49, 50), 50, 2, 3, []int{23, 47, 49, 50}},
		{"the oldest day expires", own(23, 47, 50), 50, 1, 2, []int{47, 50}},
		{"idle days do not count", own(1, 2400), 2400, 1, 2, []int{1, 2400}},
		{"a successor's backups", own(1, 2, 3, 4), 2, 1, -1, []int{2, 3, 4}},
		{"another cluster's backups", append(own(3, 4), taken{1, 1, 7, false}, taken{2, 1, 7, true}), 4, 1, -1, []int{1, 2, 4}},
		{"an emptied tree", append(own(1, 2), taken{hour: 3}, taken{hour: 30}, taken{hour: 60}), 60, 2, 1, []int{1, 2, 60}},
		{"failed uploads", append(own(1, 4), taken{2, 1, 0, true}, taken{3, 1, 0, true}), 4, 2, -1, []int{1, 4}},
		{"a listing without the latest", own(1, 2, 3), 4, 1, -1, []int{1, 2, 3}},
	} {
		t.Run(test.name, func(t *testing.T) {
			objects, latest := []Object{{Name: "README"}}, Entry{Name: "unlisted"}
			for _, b := range test.backups {
				e := Entry{Time: time.Unix(int64(b.hour)*3600, 0), Revision: uint64(b.hour), Items: b.items, Source: b.source}
				e.Name = e.fileName(b.hour%2 == 0)
				if objects = append(objects, Object{Name: e.Name}); !b.unverified {
					objects = append(objects, Object{Name: e.Name + checksumSuffix})
				}
				if b.hour == test.latest {
					latest = e
				}
			}
			rand.Shuffle(len(objects), func(i, j int) { objects[i], objects[j] = objects[j], objects[i] })
			entries := entriesOf(objects)
			old := expired(entries, latest, test.recent, test.daily)
			var kept []int
			for _, e := range slices.Backward(entries) {
				if !slices.ContainsFunc(old, func(o Entry) bool { return o.Name == e.Name }) {
					kept = append(kept, int(e.Revision))
				}
			}
			if !slices.Equal(kept, test.kept) {
				t.Errorf("kept %v, want %v", kept, test.kept)
			}
		})
	}
}
