// Package gunzip reads files that may have been compressed with gzip.
package gunzip

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"example.com/gstate/tree"
)

const magic = "\x1f\x8b"

// Open returns the content of r, which it decompresses if r begins as a gzip file does. It blocks
// until r has delivered its first bytes. Damage to the compressed data is a [tree.ErrCorrupt].
func Open(r io.Reader) (content io.Reader, compressed bool, _ error) {
	buffered := bufio.NewReader(r)
	head, err := buffered.Peek(len(magic))
	if err != nil && err != io.EOF {
		return nil, false, err
	}
	if string(head) != magic {
		return buffered, false, nil
	}
	content, err = gzip.NewReader(buffered)
	if err != nil {
		return nil, true, classify(err)
	}
	return reader{content}, true, nil
}

type reader struct{ content io.Reader }

func (r reader) Read(p []byte) (int, error) {
	n, err := r.content.Read(p)
	return n, classify(err)
}

// classify marks the errors that mean damage. Those of the source stay as they are.
func classify(err error) error {
	_, damaged := errors.AsType[flate.CorruptInputError](err)
	if damaged || errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the gzip file is damaged or incomplete: %v", tree.ErrCorrupt, err)
	}
	return err
}
