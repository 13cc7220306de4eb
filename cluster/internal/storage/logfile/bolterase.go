package logfile

import (
	"bytes"
	"errors"
	"os"

	"example.com/gstate/cluster/internal/storage/datadir"
)

// eraseStepBytes limits the free pages that one step examines, because the store is locked during a step.
const eraseStepBytes = 4 << 20

// freePageEraser overwrites the free pages of an open bbolt file with zeros. Unlike a compacted copy, that needs no disk
// space and no file descriptor, and changes nothing that a crash could leave half done.
//
// One pass from the first page to the last is enough. A page with a deleted entry is either still free when the
// pass reaches it, or bbolt has reused it, and bbolt always writes whole pages.
type freePageEraser struct {
	store *mappedStore
	file  *os.File
	// pages says which pages were in use after the transaction pages.meta.transaction. It is nil at first.
	pages *boltCheck
	// next is the page at which the pass continues.
	next uint64
	done bool
}

// eraseFreePages implements datadir.Eraser for store, whose bbolt file is file.
func eraseFreePages(store *mappedStore, file *os.File, step datadir.Step) error {
	e := &freePageEraser{store: store, file: file}
	for !e.done {
		err := step(func() error { return store.exclusively(e.eraseSome) })
		if err != nil {
			return err
		}
	}
	return nil
}

// eraseSome erases the next free pages. No transaction may be open, because a reader can still need a page that is free.
func (e *freePageEraser) eraseSome() error {
	info, err := e.file.Stat()
	if err != nil {
		return err
	}
	err = e.findUsedPages(info.Size())
	if err != nil {
		return err
	}
	size := int64(e.pages.meta.pageBytes)
	// A transaction that a crash has interrupted can have left pages beyond the high-water mark.
	end := uint64(info.Size() / size)
	content, zeros, written := make([]byte, size), make([]byte, size), false
	for examined := int64(0); e.next < end && examined < eraseStepBytes; e.next++ {
		if e.pages.isClaimed(e.next) {
			continue
		}
		examined += size
		err = readAll(e.file, content, e.pages.offset(e.next))
		if err == nil && !bytes.Equal(content, zeros) { // writing to a hole would take disk space
			_, err = e.file.WriteAt(zeros, e.pages.offset(e.next))
			written = true
		}
		if err != nil {
			break
		}
	}
	e.done = e.next >= end
	if !written {
		return err
	}
	// Otherwise the next transaction would wait for these pages, and fail if they cannot be written.
	return errors.Join(err, e.file.Sync())
}

// findUsedPages brings e.pages up to date. It fails if the file is damaged, because pages in use could then look free.
func (e *freePageEraser) findUsedPages(fileBytes int64) error {
	meta, err := newestMeta(e.file)
	if err != nil || e.pages != nil && e.pages.meta == meta {
		return err
	}
	e.pages, err = walkBolt(e.file, fileBytes)
	if err == nil && meta.freelist != noFreelist {
		err = e.pages.enter(meta.freelist, new(boltNode)) // the list itself is in use
	}
	return err
}
