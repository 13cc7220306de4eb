package tree

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// blockReader reads the header, blocks and trailer of an encoding. It never reads ahead, so data
// after the encoding stays in r. It verifies a block's checksum before using the block, and rejects
// a length above maxBlockBytes before allocating.
type blockReader struct {
	r       io.Reader
	offset  int64   // bytes read from r
	buf     []byte  // the current block; reused
	payload scanner // over the current block's payload
}

// header reads and checks the header.
func (b *blockReader) header() error {
	header, err := b.read(headerBytes)
	if err != nil {
		return err
	}
	if magic := string(header[:len(codecMagic)]); magic != codecMagic {
		return fmt.Errorf("%w: not a tree encoding (magic bytes %q)", ErrCorrupt, magic)
	}
	if version := binary.BigEndian.Uint16(header[len(codecMagic):]); version != codecVersion {
		return fmt.Errorf("%w %d: this release reads version %d", ErrVersion, version, codecVersion)
	}
	return nil
}

// item returns a scanner positioned at the next item. It reads the next block if the current one is
// exhausted.
func (b *blockReader) item() (*scanner, error) {
	if len(b.payload.rest()) > 0 {
		return &b.payload, nil
	}
	start := b.offset
	length, err := b.length()
	switch {
	case err != nil:
		return nil, err
	case length == 0:
		return nil, fmt.Errorf("byte %d: %w: found the trailer where an item was expected", start, ErrCorrupt)
	case length > maxBlockBytes:
		return nil, fmt.Errorf("byte %d: %w: block of %d bytes, limit %d", start, ErrCorrupt, length, maxBlockBytes)
	}
	payload, err := b.readChecksummed(int(length))
	if err != nil {
		return nil, err
	}
	b.payload = scanner{src: payload, origin: start + lengthBytes}
	return &b.payload, nil
}

// trailer reads the trailer. All items have been read, so any other data here is an error.
func (b *blockReader) trailer() (trailer, error) {
	if rest := b.payload.rest(); len(rest) > 0 {
		return trailer{}, fmt.Errorf("byte %d: %w: data after the last item", b.offset-int64(len(rest)+crcBytes), ErrCorrupt)
	}
	start := b.offset
	length, err := b.length()
	if err != nil {
		return trailer{}, err
	}
	if length != 0 {
		return trailer{}, fmt.Errorf("byte %d: %w: a block after the last item", start, ErrCorrupt)
	}
	content, err := b.readChecksummed(trailerBytes)
	if err != nil {
		return trailer{}, err
	}
	return parseTrailer(content), nil
}

// length reads the length field of a block or the trailer, and leaves its bytes in buf.
func (b *blockReader) length() (uint32, error) {
	length, err := b.read(lengthBytes)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint32(length), nil
}

// readChecksummed reads n bytes and verifies the CRC after them. The CRC also covers the length field, which
// must still be in buf.
func (b *blockReader) readChecksummed(n int) ([]byte, error) {
	start := b.offset - lengthBytes
	crc := crc32.Checksum(b.buf, castagnoli)
	content, err := b.read(n + crcBytes)
	if err != nil {
		return nil, err
	}
	content, want := content[:n], binary.BigEndian.Uint32(content[n:])
	if crc32.Update(crc, castagnoli, content) != want {
		return nil, fmt.Errorf("byte %d: %w: checksum mismatch in a block of %d bytes", start, ErrCorrupt, n)
	}
	return content, nil
}

// read reads n bytes into buf. EOF means a truncated encoding and wraps ErrCorrupt. Other errors
// from r do not imply corruption.
func (b *blockReader) read(n int) ([]byte, error) {
	if cap(b.buf) < n {
		b.buf = make([]byte, n)
	}
	b.buf = b.buf[:n]
	got, err := io.ReadFull(b.r, b.buf)
	b.offset += int64(got)
	switch {
	case err == nil:
		return b.buf, nil
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return nil, fmt.Errorf("byte %d: %w: truncated: %w", b.offset, ErrCorrupt, io.ErrUnexpectedEOF)
	default:
		return nil, fmt.Errorf("byte %d: %w", b.offset, err)
	}
}
