package journal

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
)

// replay returns the entries that the journal at path has and base lacks, and the checkpoint that
// follows them. That is nil if base has no checkpoint: base then has the whole log, and any file
// at path is a leftover. If the journal is damaged, replay returns the error with the entries before the damage.
func replay(path string, base Base) (entries []*raft.Log, next []byte, err error) {
	stored, err := base.Checkpoint()
	if err != nil || stored == nil {
		return nil, nil, err
	}
	c, err := decodeCheckpoint(stored)
	if err != nil {
		return nil, nil, err
	}
	last, err := base.LastIndex()
	if err != nil {
		return nil, nil, err
	}
	content, err := readFile(path, c.fileBytes())
	if err == nil {
		entries, c.tail, err = c.scan(content)
	}
	if gap := checkContinues(last, entries); gap != nil {
		entries, err = nil, gap
	}
	if err != nil {
		return entries, nil, errs.Corrupt(fmt.Errorf("journal %s: %w", path, err))
	}
	return entries, c.encode(), nil
}

func readFile(path string, size int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() != size {
		return nil, fmt.Errorf("the file has %d bytes, expected %d", info.Size(), size)
	}
	content := make([]byte, size)
	_, err = io.ReadFull(file, content)
	return content, err
}

// checkContinues returns an error unless entries have the indexes that follow last.
func checkContinues(last uint64, entries []*raft.Log) error {
	for _, entry := range entries {
		if last++; entry.Index != last {
			return fmt.Errorf("entry %d follows entry %d", entry.Index, last-1)
		}
	}
	return nil
}

// sector is a parsed sector. Its other fields mean nothing unless it is valid.
type sector struct {
	valid   bool
	start   uint64
	length  uint32
	payload []byte
}

func (c checkpoint) sector(content []byte, position uint64) sector {
	b := content[c.offset(position):][:sectorBytes]
	return sector{order.Uint32(b) == c.checksum(b, position), order.Uint64(b[4:]), order.Uint32(b[12:]), b[headerBytes:]}
}

// errIncomplete ends a scan: the commit was torn or never begun, and so never acknowledged.
var errIncomplete = errors.New("incomplete commit")

// scan returns the entries of the complete commits from c.tail on, and the position after them.
// With an error, it returns the entries of the commits before the damage.
func (c checkpoint) scan(content []byte) (entries []*raft.Log, head uint64, err error) {
	for head = c.tail; ; {
		payload, err := c.readCommit(content, head)
		if err == errIncomplete {
			break
		}
		if err != nil {
			return entries, 0, err
		}
		extended, ok := decodeEntries(entries, payload)
		if !ok {
			return entries, 0, fmt.Errorf("the commit at byte %d is malformed", c.offset(head))
		}
		entries = extended
		head += sectorsFor(uint64(len(payload)))
	}
	// A commit begins only when the previous one is durable, so a later one proves a lost write.
	for position := range uint64(c.sectors) {
		if s := c.sector(content, position); s.valid && s.start > head {
			return entries, 0, fmt.Errorf("the commit at byte %d is missing, but a later one is at byte %d", c.offset(head), c.offset(position))
		}
	}
	return entries, head, nil
}

// readCommit returns the payload of the commit at start. One older sector proves that the commit
// is incomplete. Without that proof, an invalid sector may hold acknowledged entries.
func (c checkpoint) readCommit(content []byte, start uint64) (payload []byte, err error) {
	var first sector // the commit's first valid sector
	for position := start; position < start+sectorsFor(uint64(first.length)); position++ {
		s := c.sector(content, position)
		switch {
		case !s.valid:
			if err == nil {
				err = fmt.Errorf("checksum mismatch at byte %d: the file is damaged, or belongs to another log", c.offset(position))
			}
			continue
		case s.start < start:
			return nil, errIncomplete
		case !first.valid:
			first = s
		}
		if s.start != start || s.length != first.length || start+sectorsFor(uint64(s.length)) > c.tail+uint64(c.sectors) {
			return nil, fmt.Errorf("the sector at byte %d does not belong to the commit at byte %d", c.offset(position), c.offset(start))
		}
		payload = append(payload, s.payload...)
	}
	if err != nil {
		return nil, err
	}
	return payload[:first.length], nil
}
