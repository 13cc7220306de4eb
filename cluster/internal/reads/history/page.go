package history

import (
	"context"
	"runtime"
	"unsafe"

	"example.com/gstate/tree"
)

// page has the changes of one segment that a draft needs, with their writes narrowed to its scope.
// It shares no memory with the segment, so a slow consumer of a few changes does not retain that.
type page struct {
	span
	changes []storedChange
	bytes   int64
}

// A reader that may stop early begins with a page of firstWindow revisions, and then reads
// windowGrowth times as many each time.
const firstWindow, windowGrowth = 256, 4

// window returns how many of the remaining revisions to read next.
type window uint64

func (w *window) next(remaining uint64) uint64 {
	*w = window(min(max(uint64(*w)*windowGrowth, firstWindow), remaining))
	return uint64(*w)
}

// bufferBytes fits a segment of small changes.
const bufferBytes = segmentBytes + segmentBytes/16

type segmentBuffer [bufferBytes]byte

// read returns the changes from after+1 to last that are in the same segment as revision. They stay
// reserved until the next call.
func (d *Draft) read(ctx context.Context, revision, after, last uint64) (p page, err error) {
	s := d.session
	if err := s.CheckFloor(revision - 1); err != nil {
		return page{}, err
	}
	loaded := s.NewReservation()
	defer loaded.Shrink(0)
	defer func() { d.page.Shrink(p.bytes) }()
	d.page.Shrink(0)
	whole, unaffected := s.Store.unaffected(revision, d.scope)
	if unaffected {
		return page{span: whole.clip(after, last)}, context.Cause(ctx)
	}
	slot := scanSlot{scans: s.scans}
	defer slot.release()
	if size, private := s.readsPrivately(revision); private {
		pooled := size > bufferBytes/8
		if pooled {
			size = bufferBytes
		}
		if err := loaded.Grow(ctx, size); err != nil {
			return page{}, err
		}
		if err := slot.acquire(ctx); err != nil {
			return page{}, err
		}
		var buffer []byte
		if pooled {
			array := s.buffers.Get().(*segmentBuffer)
			defer s.buffers.Put(array)
			buffer = array[:]
		}
		if seg, found, err := s.Store.load(revision, buffer); err != nil {
			return page{}, err
		} else if found {
			return d.pageOf(ctx, &seg, after, last, &slot)
		}
		slot.release()
	}
	seg, err := s.sharedSegment(ctx, revision, &loaded)
	if err != nil {
		return page{}, err
	}
	defer runtime.KeepAlive(seg) // other readers find it only while it is referenced
	if err := slot.acquire(ctx); err != nil {
		return page{}, err
	}
	return d.pageOf(ctx, seg, after, last, &slot)
}

// readsPrivately reports whether a change is in a small stored segment for which the cache has no room, and returns its size.
func (r *Reader) readsPrivately(revision uint64) (size int64, private bool) {
	if r.cached(revision) != nil {
		return 0, false
	}
	size, found := r.Store.size(revision)
	return size, found && size <= bufferBytes && !r.cache.hasRoom(size)
}

// scanSlot is a place in Reader.scans.
type scanSlot struct {
	scans chan struct{}
	held  bool
}

func (s *scanSlot) acquire(ctx context.Context) error {
	if ctx.Err() == nil {
		select {
		case s.scans <- struct{}{}:
			s.held = true
			return nil
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (s *scanSlot) release() {
	if s.held {
		<-s.scans
		s.held = false
	}
}

// pageOf selects the changes of seg from after+1 to last. The caller holds slot.
func (d *Draft) pageOf(ctx context.Context, seg *segment, after, last uint64, slot *scanSlot) (p page, err error) {
	if len(seg.body) == 0 {
		return page{span: seg.span}, nil // all skipped revisions at once, even those not asked for
	}
	p.span = seg.clip(after, last)
	reserve := func(bytes int) error {
		if d.page.covers(p.bytes + int64(bytes)) {
			return nil
		}
		slot.release() // the job that has the memory may need the slot
		if err := d.page.Grow(ctx, p.bytes+int64(bytes)); err != nil {
			return err
		}
		return slot.acquire(ctx)
	}
	var writes []tree.EncodedWrite
	for change := range d.session.cache.indexForScan(seg).changes(*seg, d.scope) {
		if change.revision > p.last {
			break
		} else if change.revision <= p.after {
			continue
		}
		var expelled []byte
		if writes, expelled, err = change.split(writes[:0]); err != nil {
			return page{}, err
		}
		if change.isOutline() {
			change.data = d.scope.narrowOutline(change.head(), writes)
		} else if change.data, err = d.scope.narrow(change.head(), writes, expelled, reserve); err != nil {
			return page{}, err
		}
		if change.data != nil {
			p.changes = append(p.changes, change)
			p.bytes += int64(cap(change.data)) + 2*int64(unsafe.Sizeof(change))
		}
	}
	return p, nil
}

// narrow encodes a change with only what is within the scope, or returns nil if that is nothing. It
// calls reserve with the size that the result is about to reach.
func (s Scope) narrow(head []byte, writes []tree.EncodedWrite, expelled []byte, reserve func(bytes int) error) (data []byte, err error) {
	// The count is known last, so it has a fixed width. Only this package reads the result.
	const countBytes = 5
	count := 0
	for _, write := range writes {
		for _, p := range s {
			if !write.Overlaps(p) {
				continue
			}
			if err := reserve(len(data) + len(data)/4 + len(write)); err != nil {
				return nil, err
			}
			if data == nil {
				data = append(append(make([]byte, 0, len(head)+countBytes+lengthBytes+min(len(write), 256)), head...), 0, 0, 0, 0, 0)
			}
			at := len(data)
			if data, err = write.AppendNarrowed(append(data, 0, 0, 0, 0), p); err != nil {
				return nil, err
			}
			if setLength(data, at); len(data) == at+lengthBytes {
				data = data[:at]
			} else {
				count++
			}
		}
	}
	if count == 0 {
		return nil, nil
	}
	for i := range countBytes {
		data[len(head)+i] = byte(count>>(7*i)) | 0x80
	}
	data[len(head)+countBytes-1] &^= 0x80
	for len(expelled) > 0 {
		removed, rest, err := consumeRemoval(expelled)
		if err != nil {
			return nil, err
		}
		if s.overlaps(removed.Path) {
			data = append(data, expelled[:len(expelled)-len(rest)]...)
		}
		expelled = rest
	}
	return data, reserve(cap(data))
}
