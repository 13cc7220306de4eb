package recipe

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/tree"
)

func TestLanesAreDisjointAndDoNotStarveTheFirstTask(t *testing.T) {
	const width = 3
	q := &Queue{tasks: tree.Path{"tasks"}, taken: tree.Path{"taken"}, delayed: tree.Path{"delayed"}}
	edit := tree.New().Edit()
	var free []string
	for i := range 300 {
		key, parents := strconv.Itoa(i), []tree.Path{q.tasks}
		if i%3 == 0 || i > 10 && i < 150 {
			parents = append(parents, q.taken)
		} else {
			free = append(free, key)
		}
		for _, parent := range parents {
			if err := edit.Set(parent.Child(key), tree.BoolValue(true)); err != nil {
				t.Fatal(err)
			}
		}
	}
	edit.Commit()
	state := edit.Tree()
	synctest.Test(t, func(t *testing.T) {
		expect := func(l *lanes, lane int) {
			t.Helper()
			offers, _ := l.choose(q, state, width, width, func(offer) bool { return true })
			if want := free[lane*width:][:width]; !slices.EqualFunc(offers, want, func(o offer, key string) bool { return o.key() == key }) {
				t.Fatalf("%+v has not chosen %v", *l, want)
			}
		}
		for lane := range spread {
			busy := lanes{lane: lane, since: time.Now()}
			slow := busy
			for range maxPasses {
				expect(&busy, lane)
			}
			expect(&busy, 0)
			expect(&slow, lane)
			time.Sleep(maxPassTime)
			expect(&slow, 0)
		}
	})
}
