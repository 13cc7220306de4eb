package logfile

import (
	"encoding/binary"
	"fmt"
	"io"

	"example.com/gstate/cluster/internal/shared/errs"
)

// The layout of a bbolt file, as far as boltCheck reads it. The file consists of
// pages; a page may overflow into the following ones. A B+tree of branch and leaf
// pages holds the keys of a bucket, and the root bucket holds the others:
//
//	page    id 8, flags 2, count 2, overflow 4; elements; the data of each element
//	branch  element: position 4, key bytes 4, child 8; data: the child's first key
//	leaf    element: flags 4, position 4, key bytes 4, value bytes 4; data: key, value
//	bucket  a value: root page 8, sequence 8; with root 0, a leaf page as the rest
//	meta    magic 4, version 4, page size 4, flags 4, root bucket 16,
//	        freelist 8, pages 8, transaction 8, checksum 8
//
// Positions count from their own element. Numbers are in the machine's byte
// order. Element data is contiguous and in the order of the elements.
const (
	pageHeaderBytes = 16
	elementBytes    = 16
	bucketBytes     = 16
	metaBytes       = 64

	branchPage   = 0x01
	leafPage     = 0x02
	metaPage     = 0x04
	freelistPage = 0x10
	bucketEntry  = 0x01

	boltMagic   = 0xED0CDAED
	boltVersion = 2
	// noFreelist is the freelist page ID in a file that stores no freelist.
	noFreelist = 1<<64 - 1
	// freelistCountOverflow in a freelist's count field means that the real count precedes the page IDs.
	freelistCountOverflow = 1<<16 - 1

	minPageBytes = 1 << 10
	maxPageBytes = 1 << 24
	maxKeyBytes  = 1 << 15
)

// pageHeader is the header at the start of every page.
type pageHeader struct {
	id    uint64
	flags uint16
	count uint16
	// overflow is the number of additional pages that the page spans.
	overflow uint32
}

func parseHeader(b []byte) pageHeader {
	return pageHeader{
		id:       binary.NativeEndian.Uint64(b),
		flags:    binary.NativeEndian.Uint16(b[8:]),
		count:    binary.NativeEndian.Uint16(b[10:]),
		overflow: binary.NativeEndian.Uint32(b[12:]),
	}
}

// boltElement is an element of a branch or leaf page. Sizes are int64 so that sums cannot overflow.
type boltElement struct {
	position, keyBytes, valueBytes int64

	flags uint32 // leaf pages only
	child uint64 // branch pages only
}

func parseElement(b []byte, leaf bool) boltElement {
	number := func(at int) int64 { return int64(binary.NativeEndian.Uint32(b[at:])) }
	if leaf {
		return boltElement{flags: uint32(number(0)), position: number(4), keyBytes: number(8), valueBytes: number(12)}
	}
	return boltElement{position: number(0), keyBytes: number(4), child: binary.NativeEndian.Uint64(b[8:])}
}

// readAll fills dst from offset at, or returns an error.
func readAll(file io.ReaderAt, dst []byte, at int64) error {
	n, err := file.ReadAt(dst, at)
	if n == len(dst) {
		return nil
	}
	return err
}

const (
	// windowBytes limits the size of one read and, with maxDepth, the memory used. It holds a page
	// of any common size.
	windowBytes = 64 << 10
	// keyWindowBytes is the minimum read for a key that is not buffered. It is small because such a
	// key follows a long value, and the next key is unlikely to be close.
	keyWindowBytes = 512
)

// boltLevel holds the buffers and the last key of the page being read at one depth.
type boltLevel struct {
	head, tail readWindow
	previous   []byte
}

// readWindow is a buffered byte range of the file.
type readWindow struct {
	at   int64
	data []byte
}

// read returns count bytes of page n. They are valid until the next read at the same depth.
func (c *boltCheck) read(n *boltNode, at, count int64) ([]byte, error) {
	l := &c.levels[n.depth]
	if part := l.head.part(at, count); part != nil {
		return part, nil
	}
	if part := l.tail.part(at, count); part != nil {
		return part, nil
	}
	if at+count > n.end {
		return nil, corruptPage(n.page, "page ends before byte %d", at+count-n.at)
	}
	if err := l.tail.fill(c.file, at, min(n.end-at, max(count, keyWindowBytes))); err != nil {
		return nil, corruptPage(n.page, "read failed: %w", err)
	}
	return l.tail.part(at, count), nil
}

func (w *readWindow) part(at, count int64) []byte {
	from := at - w.at
	if from < 0 || from+count > int64(len(w.data)) {
		return nil
	}
	return w.data[from : from+count]
}

func (w *readWindow) fill(file io.ReaderAt, at, count int64) error {
	if int64(cap(w.data)) < count {
		w.data = make([]byte, count)
	}
	w.at, w.data = at, w.data[:count]
	return readAll(file, w.data, at)
}

func corruptPage(id uint64, format string, args ...any) error {
	return errs.Corrupt(fmt.Errorf("page %d: %w", id, fmt.Errorf(format, args...)))
}
