package logfile

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
)

// maxDepth exceeds the depth of any valid B+tree, whose branches typically have dozens of children.
const maxDepth = 32

// boltCheck validates the raw bytes of a bbolt file before bbolt uses it. bbolt does not validate
// its input: on corruption it may panic on its own goroutine, where the panic cannot be recovered,
// or silently skip the entries that follow.
//
// The check covers everything except values, which have their own checksums (checksum.go). It misses
// one kind of corruption: pages have no checksums, so a damaged reference may point to an older
// version of a page.
type boltCheck struct {
	file io.ReaderAt
	meta boltMeta
	// claimed is a bitmap of the pages visited so far.
	claimed []uint64
	buckets int
	// levels holds the read buffers of the pages on the path from the root.
	levels [maxDepth]boltLevel
}

// boltNode is a B+tree page, or the inline page in a small bucket's value.
type boltNode struct {
	pageHeader
	page    uint64 // ID of the page that contains it
	at, end int64  // byte range in the file
	depth   int
	bucket  string // the owning bucket, or "" for the root bucket
	// first is the page's first key according to its parent, and below is an exclusive upper bound
	// of its keys. They are nil at the edges of a bucket's tree.
	first, below []byte
}

func checkBoltFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return checkBolt(file, info.Size())
}

func checkBolt(file io.ReaderAt, size int64) error {
	c, err := walkBolt(file, size)
	if err != nil {
		return err
	}
	return c.visitFreelist()
}

// walkBolt checks the pages that are in use, and returns the check, which has claimed exactly those.
func walkBolt(file io.ReaderAt, size int64) (*boltCheck, error) {
	meta, err := newestMeta(file)
	if err != nil {
		return nil, err
	}
	if held := uint64(size) / uint64(meta.pageBytes); meta.pages > held {
		return nil, corruptPage(meta.transaction%2, "meta page declares %d pages, but the file holds %d", meta.pages, held)
	}
	c := &boltCheck{file: file, meta: meta, claimed: make([]uint64, meta.pages/64+1)}
	c.claimed[0] = 1<<0 | 1<<1 // the meta pages
	if err := c.visitPage(meta.root, boltNode{}); err != nil {
		return nil, err
	}
	if c.buckets != 0 && c.buckets != len(logBuckets) {
		return nil, corruptPage(meta.root, "file has %d buckets, expected %d", c.buckets, len(logBuckets))
	}
	return c, nil
}

// visitPage checks page id and its descendants. n holds the constraints set by the parent.
func (c *boltCheck) visitPage(id uint64, n boltNode) error {
	if err := c.enter(id, &n); err != nil {
		return err
	}
	end, err := c.visit(&n)
	if err == nil && end <= n.end-int64(c.meta.pageBytes) {
		err = corruptPage(id, "data ends %d bytes before the end of its pages", n.end-end)
	}
	return err
}

// enter reads the header of page id into n, and claims the page and its overflow pages.
func (c *boltCheck) enter(id uint64, n *boltNode) error {
	if id < 2 || id >= c.meta.pages {
		return corruptPage(id, "reference is outside the valid pages 2 to %d", c.meta.pages-1)
	}
	n.page, n.at, n.end = id, c.offset(id), c.offset(id+1)
	if err := c.open(n); err != nil {
		return err
	}
	if n.id != id {
		return corruptPage(id, "header has page ID %d", n.id)
	}
	n.end += c.offset(uint64(n.overflow))
	return c.claim(id, n.overflow)
}

// visitInline checks the inline page in a small bucket's value.
func (c *boltCheck) visitInline(n boltNode) error {
	if err := c.open(&n); err != nil {
		return err
	}
	if n.id != 0 || n.flags != leafPage || n.overflow != 0 {
		return corruptPage(n.page, "bucket %s has an invalid header: %+v", n.bucket, n.pageHeader)
	}
	end, err := c.visit(&n)
	if err == nil && end != n.end {
		err = corruptPage(n.page, "bucket %s ends %d bytes before the end of its value", n.bucket, n.end-end)
	}
	return err
}

// open buffers the start of a page, usually all that the check needs, and parses its header.
func (c *boltCheck) open(n *boltNode) error {
	if n.depth == maxDepth {
		return corruptPage(n.page, "tree is too deep: %d pages below the root", n.depth)
	}
	head := &c.levels[n.depth].head
	if err := head.fill(c.file, n.at, min(n.end-n.at, windowBytes)); err != nil {
		return corruptPage(n.page, "read failed: %w", err)
	}
	n.pageHeader = parseHeader(head.data)
	return nil
}

// visit checks a page's elements, and returns the file offset at which its data ends.
func (c *boltCheck) visit(n *boltNode) (end int64, err error) {
	end = n.at + pageHeaderBytes + int64(n.count)*elementBytes
	switch {
	case n.flags != branchPage && n.flags != leafPage:
		return 0, corruptPage(n.page, "flags %#x are invalid for a branch or leaf page", n.flags)
	case n.count == 0:
		return end, c.visitEmpty(n)
	case end > n.end:
		return 0, corruptPage(n.page, "page is too small for %d elements", n.count)
	}
	var last boltElement
	for i := range int64(n.count) {
		if last, err = c.visitElement(n, i, end, last.child); err != nil {
			return 0, err
		}
		end += last.keyBytes + last.valueBytes
	}
	if n.flags == branchPage {
		err = c.visitChild(n, last.child, n.below)
	}
	return end, err
}

// visitEmpty checks a page without elements. It must be a bucket's root and zeroed, as in a new
// file: bbolt inlines a bucket that becomes empty, so leftover data means a corrupt count.
func (c *boltCheck) visitEmpty(n *boltNode) error {
	rest := c.levels[n.depth].head.data[pageHeaderBytes:]
	if n.flags == branchPage || n.first != nil || len(bytes.Trim(rest, "\x00")) > 0 {
		return corruptPage(n.page, "page has no elements")
	}
	return nil
}

// visitElement checks element i, whose data starts at offset data. On a branch page it also checks
// before, the previous element's child, whose keys are bounded by this element's key.
func (c *boltCheck) visitElement(n *boltNode, i, data int64, before uint64) (boltElement, error) {
	at := n.at + pageHeaderBytes + i*elementBytes
	raw, err := c.read(n, at, elementBytes)
	if err != nil {
		return boltElement{}, err
	}
	e := parseElement(raw, n.flags == leafPage)
	if err := n.checkElement(i, e, data, at); err != nil {
		return e, err
	}
	key, err := c.read(n, data, e.keyBytes)
	if err != nil {
		return e, err
	}
	previous := &c.levels[n.depth].previous
	if err := n.checkOrder(i, key, *previous); err != nil {
		return e, err
	}
	if n.flags == branchPage && i > 0 {
		if err := c.visitChild(n, before, key); err != nil {
			return e, err
		}
	}
	*previous = append((*previous)[:0], key...)
	if n.flags == leafPage {
		err = c.visitEntry(n, e, data+e.keyBytes)
	}
	return e, err
}

// visitChild checks child page id of branch n. The child must start with the level's previous key.
func (c *boltCheck) visitChild(n *boltNode, id uint64, below []byte) error {
	child := boltNode{depth: n.depth + 1, bucket: n.bucket, first: c.levels[n.depth].previous, below: below}
	return c.visitPage(id, child)
}

func (n *boltNode) checkElement(i int64, e boltElement, data, at int64) error {
	switch {
	case at+e.position != data:
		return corruptPage(n.page, "element %d of %d: position is %d, expected %d", i, n.count, e.position, data-at)
	case e.keyBytes == 0 || e.keyBytes > maxKeyBytes:
		return corruptPage(n.page, "element %d of %d: invalid key length %d", i, n.count, e.keyBytes)
	case e.keyBytes+e.valueBytes > n.end-data:
		return corruptPage(n.page, "element %d of %d: key of %d bytes and value of %d bytes exceed the page", i, n.count, e.keyBytes, e.valueBytes)
	}
	return nil
}

// checkOrder checks the order of the keys. A page's first key must equal its key in the parent, not
// merely follow it, because bbolt finds a page in its parent by that key.
func (n *boltNode) checkOrder(i int64, key, previous []byte) error {
	switch {
	case i == 0 && n.first != nil && !bytes.Equal(key, n.first):
		return corruptPage(n.page, "first key is %x, but the parent has %x", key, n.first)
	case i > 0 && bytes.Compare(previous, key) >= 0:
		return corruptPage(n.page, "element %d of %d: key %x is out of order after %x", i, n.count, key, previous)
	case n.below != nil && bytes.Compare(key, n.below) >= 0:
		return corruptPage(n.page, "element %d of %d: key %x is not below the parent's bound %x", i, n.count, key, n.below)
	}
	return nil
}

// logBuckets are the buckets that raftboltdb creates, both in its first transaction.
var logBuckets = map[string]bool{"conf": true, "logs": true}

// indexBytes is the key length in the logs bucket. raftboltdb panics on a shorter key.
const indexBytes = 8

// visitEntry checks the leaf entry whose key was just read. The root bucket may contain only
// buckets, and those may not contain nested buckets.
func (c *boltCheck) visitEntry(n *boltNode, e boltElement, value int64) error {
	key := c.levels[n.depth].previous
	switch isBucket := e.flags == bucketEntry; {
	case n.bucket == "" && (!isBucket || !logBuckets[string(key)] || e.valueBytes < bucketBytes):
		return corruptPage(n.page, "%q with flags %#x and %d bytes is not a Raft log bucket", key, e.flags, e.valueBytes)
	case n.bucket == "":
		return c.visitBucket(n, string(key), value, value+e.valueBytes)
	case e.flags != 0:
		return corruptPage(n.page, "entry %x has invalid flags %#x", key, e.flags)
	case n.bucket == "logs" && len(key) != indexBytes:
		return corruptPage(n.page, "entry %x has a key of %d bytes, expected %d", key, len(key), indexBytes)
	}
	return nil
}

// visitBucket checks a bucket, which either has a root page or is stored inline.
func (c *boltCheck) visitBucket(n *boltNode, name string, at, end int64) error {
	c.buckets++
	raw, err := c.read(n, at, bucketBytes)
	if err != nil {
		return err
	}
	root, inside := binary.NativeEndian.Uint64(raw), end-at-bucketBytes
	top := boltNode{page: n.page, at: at + bucketBytes, end: end, depth: n.depth + 1, bucket: name}
	switch {
	case root == 0 && inside >= pageHeaderBytes:
		return c.visitInline(top)
	case root == 0 || inside != 0:
		return corruptPage(n.page, "bucket %s has root page %d and %d inline bytes", name, root, inside)
	}
	return c.visitPage(root, top)
}

// claim marks a page and its overflow pages as visited. It fails if any already was.
func (c *boltCheck) claim(id uint64, overflow uint32) error {
	if id >= c.meta.pages || uint64(overflow) >= c.meta.pages-id {
		return corruptPage(id, "overflow of %d pages exceeds the valid pages 2 to %d", overflow, c.meta.pages-1)
	}
	for p := id; p <= id+uint64(overflow); p++ {
		word, bit := &c.claimed[p/64], uint64(1)<<(p%64)
		if *word&bit != 0 {
			return corruptPage(p, "page is referenced twice")
		}
		*word |= bit
	}
	return nil
}

// isClaimed reports whether a page was visited.
func (c *boltCheck) isClaimed(id uint64) bool {
	return id < c.meta.pages && c.claimed[id/64]&(1<<(id%64)) != 0
}

func (c *boltCheck) offset(id uint64) int64 { return int64(id) * int64(c.meta.pageBytes) }
