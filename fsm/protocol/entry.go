package protocol

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"

	"example.com/gstate/tree"
)

// An entry is the data of one Raft log record: a batch of commands.
//
//	version   1 byte
//	checksum  4 bytes, little-endian: CRC-32C of everything after it
//	time      from version 2: uvarint
//	authors   from version 2: a count, and for each run of commands its length and its author
//	count     uvarint
//	commands  for each: its length as a uvarint, then its bytes
//
// Without the checksum, a flipped bit on one disk could make that replica diverge
// silently.
const (
	entryVersion     = 1
	stampedVersion   = 2
	EntryHeaderBytes = 1 + 4
)

// Castagnoli is the table of every checksum in entries, snapshots and backups.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeEntry returns a checksummed log entry that contains the encoded commands.
func EncodeEntry(commands [][]byte) []byte {
	return sealEntry(entryVersion, AppendList(make([]byte, EntryHeaderBytes), commands))
}

// EncodeEntryAt is like [EncodeEntry], and adds the leader's time, in microseconds since the Unix
// epoch, and the commands' authors. The entry requires [StampLevel].
func EncodeEntryAt(micros int64, commands [][]byte) []byte {
	var runs []authorRun
	size := EntryHeaderBytes + 3*binary.MaxVarintLen64
	for _, command := range commands {
		author, rest, _ := cutAuthor(command)
		if len(runs) == 0 || runs[len(runs)-1].author != string(author) {
			runs, size = append(runs, authorRun{author: string(author)}), size+2*binary.MaxVarintLen32+len(author)
		}
		runs[len(runs)-1].commands++
		size += binary.MaxVarintLen32 + 2 + len(rest)
	}
	entry := binary.AppendUvarint(make([]byte, EntryHeaderBytes, size), uint64(max(micros, 1)))
	entry = binary.AppendUvarint(entry, uint64(len(runs)))
	for _, run := range runs {
		entry = append(append(binary.AppendUvarint(entry, run.commands), byte(len(run.author))), run.author...)
	}
	entry = binary.AppendUvarint(entry, uint64(len(commands)))
	for _, command := range commands {
		if _, rest, authored := cutAuthor(command); authored {
			entry = append(append(binary.AppendUvarint(entry, uint64(2+len(rest))), command[0], commandVersion), rest...)
		} else {
			entry = append(binary.AppendUvarint(entry, uint64(len(command))), command...)
		}
	}
	return sealEntry(stampedVersion, entry)
}

// sealEntry fills in the header of an entry.
func sealEntry(version byte, entry []byte) []byte {
	entry[0] = version
	binary.LittleEndian.PutUint32(entry[1:], crc32.Checksum(entry[EntryHeaderBytes:], Castagnoli))
	return entry
}

// authorRun is a number of consecutive commands with one author.
type authorRun struct {
	commands uint64
	author   string
}

// DecodedEntry is the content of an entry. time is 0 in version 1.
type DecodedEntry struct {
	Time     int64
	authors  []authorRun
	Commands CommandList
}

// NextAuthor returns the author of the next command.
func (e *DecodedEntry) NextAuthor() string {
	for ; len(e.authors) > 0; e.authors = e.authors[1:] {
		if run := &e.authors[0]; run.commands > 0 {
			run.commands--
			return run.author
		}
	}
	return ""
}

// DecodeEntry verifies a log entry and returns its encoded commands, which share
// memory with entry. The error wraps [tree.ErrCorrupt] or [tree.ErrVersion].
func DecodeEntry(entry []byte) ([][]byte, error) {
	decoded, err := DecodeEntryFor(entry, KnownLevel)
	return decoded.Commands.collect(), err
}

// DecodeEntryFor is like DecodeEntry, for a replica that supports the given level.
func DecodeEntryFor(entry []byte, known Level) (e DecodedEntry, err error) {
	if len(entry) < EntryHeaderBytes {
		return e, fmt.Errorf("entry: %w", ErrShort)
	}
	if entry[0] != entryVersion && (entry[0] != stampedVersion || known < StampLevel) {
		return e, fmt.Errorf("%w: entry version %d is not supported by this release", tree.ErrVersion, entry[0])
	}
	if crc32.Checksum(entry[EntryHeaderBytes:], Castagnoli) != binary.LittleEndian.Uint32(entry[1:]) {
		return e, fmt.Errorf("%w: checksum mismatch in an entry of %d bytes", tree.ErrCorrupt, len(entry))
	}
	return ParseEntry(entry)
}

// ParseEntry is like DecodeEntryFor, but checks neither the version nor the checksum. The entry must have a header.
func ParseEntry(entry []byte) (e DecodedEntry, err error) {
	d := Decoder{Rest: entry[EntryHeaderBytes:]}
	if entry[0] == stampedVersion {
		e.Time = int64(d.Uvarint())
		e.authors = ReadList(&d, Unlimited, func(d *Decoder) authorRun {
			return authorRun{d.Uvarint(), string(d.Bytes(uint64(min(d.byte(), MaxAuthorBytes))))}
		})
	}
	e.Commands, err = parseList(d.Rest) // after an error, nothing is left
	return e, err
}

// AppendList appends a count and the length-prefixed commands to dst, and returns
// the extended slice. Log entries and forwarded batches both use this encoding.
func AppendList(dst []byte, commands [][]byte) []byte {
	size := binary.MaxVarintLen32
	for _, command := range commands {
		size += binary.MaxVarintLen32 + len(command)
	}
	dst = binary.AppendUvarint(slices.Grow(dst, size), uint64(len(commands)))
	for _, command := range commands {
		dst = binary.AppendUvarint(dst, uint64(len(command)))
		dst = append(dst, command...)
	}
	return dst
}

// DecodeList decodes a list written by [AppendList]. The commands share memory with
// data. The error wraps [tree.ErrCorrupt].
func DecodeList(data []byte) ([][]byte, error) {
	list, err := parseList(data)
	return list.collect(), err
}

// CommandList is a valid list from AppendList, which can be read without allocating.
type CommandList struct {
	Count int
	// encoded has the length-prefixed commands.
	encoded []byte
}

// parseList is like DecodeList. After an error, the list is empty.
func parseList(data []byte) (CommandList, error) {
	d := Decoder{Rest: data}
	count := d.Uvarint()
	list := CommandList{encoded: d.Rest}
	for ; uint64(list.Count) < count && d.Err == nil; list.Count++ {
		d.Bytes(d.Uvarint())
	}
	err := d.End()
	if err != nil {
		return CommandList{}, fmt.Errorf("list of commands: %w", err)
	}
	return list, nil
}

// All returns an iterator over the commands and their positions.
func (l CommandList) All() iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		d := Decoder{Rest: l.encoded}
		for i := range l.Count {
			if !yield(i, d.Bytes(d.Uvarint())) {
				return
			}
		}
	}
}

// collect returns the commands, or nil if there are none.
func (l CommandList) collect() [][]byte {
	commands := slices.Grow([][]byte(nil), l.Count)
	for _, command := range l.All() {
		commands = append(commands, command)
	}
	return commands
}
