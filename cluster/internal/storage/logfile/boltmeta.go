package logfile

import (
	"encoding/binary"
	"hash/fnv"
	"io"
)

// boltMeta is the content of a meta page: the state after a transaction.
type boltMeta struct {
	magic, version, pageBytes, flags uint32

	root, freelist uint64
	// pages is the high-water mark: the number of pages ever allocated.
	pages              uint64
	transaction        uint64
	checksum, expected uint64
}

func parseMeta(b []byte) boltMeta {
	hash := fnv.New64a()
	hash.Write(b[:metaBytes-8])
	return boltMeta{
		magic:       binary.NativeEndian.Uint32(b),
		version:     binary.NativeEndian.Uint32(b[4:]),
		pageBytes:   binary.NativeEndian.Uint32(b[8:]),
		flags:       binary.NativeEndian.Uint32(b[12:]),
		root:        binary.NativeEndian.Uint64(b[16:]),
		freelist:    binary.NativeEndian.Uint64(b[32:]),
		pages:       binary.NativeEndian.Uint64(b[40:]),
		transaction: binary.NativeEndian.Uint64(b[48:]),
		checksum:    binary.NativeEndian.Uint64(b[56:]),
		expected:    hash.Sum64(),
	}
}

// readMeta reads and validates meta page id at the given file offset.
func readMeta(file io.ReaderAt, id uint64, at int64) (boltMeta, error) {
	page := make([]byte, pageHeaderBytes+metaBytes)
	if err := readAll(file, page, at); err != nil {
		return boltMeta{}, corruptPage(id, "cannot read the meta page: %w", err)
	}
	if header := parseHeader(page); header != (pageHeader{id: id, flags: metaPage}) {
		return boltMeta{}, corruptPage(id, "invalid meta page header: %+v", header)
	}
	meta := parseMeta(page[pageHeaderBytes:])
	return meta, meta.check(id)
}

func (m boltMeta) check(id uint64) error {
	switch {
	case m.magic != boltMagic:
		return corruptPage(id, "meta page has magic number %#x, expected %#x", m.magic, uint32(boltMagic))
	case m.checksum != m.expected:
		return corruptPage(id, "meta page checksum mismatch")
	case m.version != boltVersion:
		return corruptPage(id, "meta page has version %d, expected %d", m.version, boltVersion)
	case m.pageBytes < minPageBytes || m.pageBytes > maxPageBytes || m.pageBytes&(m.pageBytes-1) != 0:
		return corruptPage(id, "meta page has invalid page size %d", m.pageBytes)
	case m.flags != 0:
		return corruptPage(id, "meta page has invalid flags %#x", m.flags)
	case m.transaction%2 != id:
		return corruptPage(id, "transaction %d belongs in the other meta page", m.transaction)
	}
	return nil
}

// newestMeta returns the newer of the two meta pages. Transactions write them alternately, so their
// transaction IDs always differ by one (0 and 1 in a new file). Both must be valid: bbolt would
// fall back to the older page and lose the last acknowledged transaction. A crash or power loss
// cannot tear a meta page, because its 80 bytes lie in one sector and the rest stays zero.
func newestMeta(file io.ReaderAt) (boltMeta, error) {
	zero, err := readMeta(file, 0, 0)
	if err != nil {
		return boltMeta{}, err
	}
	one, err := readMeta(file, 1, int64(zero.pageBytes))
	if err != nil {
		return boltMeta{}, err
	}
	if one.pageBytes != zero.pageBytes {
		return boltMeta{}, corruptPage(1, "page size is %d, but %d in page 0", one.pageBytes, zero.pageBytes)
	}
	older, newer := zero, one
	if zero.transaction > one.transaction {
		older, newer = one, zero
	}
	if newer.transaction != older.transaction+1 {
		return boltMeta{}, corruptPage(older.transaction%2, "meta pages have non-consecutive transactions %d and %d", older.transaction, newer.transaction)
	}
	return newer, nil
}

// visitFreelist checks the freelist, which only a new file or one written by a tool has. bbolt
// reuses the pages listed there, so they must not be in use.
func (c *boltCheck) visitFreelist() error {
	if c.meta.freelist == noFreelist {
		return nil
	}
	var n boltNode
	if err := c.enter(c.meta.freelist, &n); err != nil {
		return err
	}
	if n.flags != freelistPage {
		return corruptPage(n.page, "flags %#x are invalid for a freelist page", n.flags)
	}
	return c.visitFree(&n)
}

func (c *boltCheck) visitFree(n *boltNode) error {
	at, count := n.at+pageHeaderBytes, uint64(n.count)
	if count == freelistCountOverflow {
		raw, err := c.read(n, at, 8)
		if err != nil {
			return err
		}
		at, count = at+8, binary.NativeEndian.Uint64(raw)
	}
	if count > uint64(n.end-at)/8 {
		return corruptPage(n.page, "freelist is too small for %d free pages", count)
	}
	for ; count > 0; at, count = at+8, count-1 {
		raw, err := c.read(n, at, 8)
		if err != nil {
			return err
		}
		if err := c.claim(binary.NativeEndian.Uint64(raw), 0); err != nil {
			return err
		}
	}
	return nil
}
