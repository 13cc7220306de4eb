package main

import (
	"context"

	"example.com/gstate/cluster/bench/system"
	"example.com/gstate/internal/testkit/samples"
)

// wideExperiments returns an experiment for each shape of a wide record, so that each gets new nodes.
func wideExperiments() (all []experiment) {
	for i, shape := range samples.Wide() {
		all = append(all, experiment{name: shape.Name, run: wideRecords(i)})
	}
	return all
}

// wideRecords measures what a record of one shape adds to the memory of a node. It writes a tenth of Options.Items.
func wideRecords(shape int) measurement {
	return func(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
		leader, followers, err := f.roles(ctx)
		if err != nil {
			return nil, err
		}
		before, err := f.usage(ctx)
		if err != nil {
			return nil, err
		}
		name, items := samples.Wide()[shape].Name, max(o.Items/10, 1)
		if err := f.call(ctx, leader, "FillWide", WideFill{Fill{To: items, Clients: fillers}, shape}, new(struct{})); err != nil {
			return nil, err
		}
		for _, number := range followers {
			if err := f.call(ctx, number, "Await", wideMarker, new(struct{})); err != nil {
				return nil, err
			}
		}
		after, err := f.usage(ctx)
		perRecord := func(after, before uint64) float64 { return (float64(after) - float64(before)) / float64(items*nodes) }
		return []Figure{
			{Name: name + ", resident", Value: perRecord(after.Resident, before.Resident), Unit: "bytes a record", Less: true},
			{Name: name + ", live heap", Value: perRecord(after.Heap, before.Heap), Unit: "bytes a record", Less: true},
		}, err
	}
}

// wideMarker is the key that FillWide writes last.
const wideMarker = "filled"

// WideFill is a range of records, and the position of their shape in [samples.Wide].
type WideFill struct {
	Fill
	Shape int
}

// FillWide is Fill for wide records.
func (w *Worker) FillWide(fill WideFill, _ *struct{}) error {
	shape := samples.Wide()[fill.Shape]
	if err := fill.each(func(ctx context.Context, number int) error {
		return system.WriteFields(ctx, w.member, keyOf(number), shape.Record(number))
	}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	return w.member.Write(ctx, wideMarker, "yes")
}
