package main

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"
)

// samples is the number of times that endurance reads the nodes' resource usage.
const samples = 10

// endurance measures whether nodes grow under a sustained load: their peak usage in its second half,
// relative to the peak in its first.
func endurance(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return nil, err
	}
	before, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	loaded := make(chan error, 1)
	go func() {
		_, _, err := f.measure(ctx, numbers, saturatingLoad(o.Duration))
		loaded <- err
	}()
	var peak [2]struct{ heap, goroutines, disk float64 }
	for sample := range samples {
		time.Sleep(o.Duration / (samples + 1))
		used, err := f.usage(ctx)
		if err != nil {
			return nil, err
		}
		half := &peak[sample*2/samples]
		half.heap, half.goroutines = max(half.heap, float64(used.Heap)), max(half.goroutines, float64(used.Goroutines))
		half.disk = max(half.disk, float64(f.diskUsage()))
	}
	if err := <-loaded; err != nil {
		return nil, err
	}
	after, err := f.usage(ctx)
	growth := func(name string, first, second float64) Figure {
		return Figure{Name: name + " in the second half of a load", Value: 100 * second / first, Unit: "% of the first", Less: true}
	}
	return []Figure{
		growth("heap", peak[0].heap, peak[1].heap),
		growth("goroutines", peak[0].goroutines, peak[1].goroutines),
		growth("disk", peak[0].disk, peak[1].disk),
		{Name: "terms during a load", Value: float64(1 + after.Term - before.Term), Unit: "1 without elections", Less: true},
	}, err
}

// diskUsage returns the total size of the nodes' files. It skips files that are deleted meanwhile.
func (f *fleet) diskUsage() (bytes int64) {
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
