package main

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"
)

// looks is how often endurance looks at the nodes.
const looks = 10

// endurance measures whether nodes grow under a load that goes on: the most that they
// take in the second half of it, of the most in the first.
func endurance(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	numbers, err := f.everywhere(ctx)
	if err != nil {
		return nil, err
	}
	before, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	loaded := make(chan error, 1)
	go func() {
		_, _, err := f.measure(ctx, numbers, busy(o.Lasts))
		loaded <- err
	}()
	var most [2]struct{ heap, goroutines, disk float64 }
	for look := range looks {
		time.Sleep(o.Lasts / (looks + 1))
		used, err := f.usage(ctx)
		if err != nil {
			return nil, err
		}
		half := &most[look*2/looks]
		half.heap, half.goroutines = max(half.heap, float64(used.Heap)), max(half.goroutines, float64(used.Goroutines))
		half.disk = max(half.disk, float64(f.stored()))
	}
	if err := <-loaded; err != nil {
		return nil, err
	}
	after, err := f.usage(ctx)
	growth := func(name string, first, second float64) Figure {
		return Figure{Name: name + " in the second half of a load", Value: 100 * second / first, Unit: "% of the first", Less: true}
	}
	return []Figure{
		growth("heap", most[0].heap, most[1].heap),
		growth("goroutines", most[0].goroutines, most[1].goroutines),
		growth("disk", most[0].disk, most[1].disk),
		{Name: "terms during a load", Value: float64(1 + after.Term - before.Term), Unit: "1 without elections", Less: true},
	}, err
}

// stored returns how many bytes the files of all nodes have. One that is removed
// meanwhile has none.
func (f *fleet) stored() (bytes int64) {
	filepath.WalkDir(f.dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
