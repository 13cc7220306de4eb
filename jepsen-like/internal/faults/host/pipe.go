// Package host breaks what a process gets from its host: the reader of its output, and file descriptors.
package host

import (
	"bytes"
	"errors"
	"os"
	"time"
)

// LogPipe is a pipe whose reader appends to a file, as a log collector does. It outlives the processes
// that write to it. Its methods must not be called concurrently.
type LogPipe struct {
	input, file *os.File
	// reader is nil while the pipe is broken.
	reader *os.File
	// copied receives the result of the goroutine that reads. It is nil if there is none.
	copied chan error
}

// NewLogPipe returns a pipe to the file at path. The caller must close it.
func NewLogPipe(path string) (*LogPipe, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	reader, input, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	p := &LogPipe{input: input, file: file, reader: reader}
	return p, p.Resume()
}

// Input returns the end to which processes write.
func (p *LogPipe) Input() *os.File { return p.input }

// Resume undoes Stall and Break.
func (p *LogPipe) Resume() (err error) {
	if p.copied != nil {
		return nil
	}
	if p.reader == nil {
		if p.reader, err = reopen(p.input, os.O_RDONLY); err != nil {
			return err
		}
	}
	if err := p.reader.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	p.copied = make(chan error, 1)
	go func() { p.copied <- p.copy() }()
	return nil
}

// copy appends what it reads to the file, without the padding of Stall, until the read fails.
func (p *LogPipe) copy() error {
	buffer := make([]byte, 64<<10)
	for {
		n, err := p.reader.Read(buffer)
		if err != nil {
			return nil // the deadline of pause, or the end of the input
		}
		if _, err := p.file.Write(bytes.ReplaceAll(buffer[:n], []byte{0}, nil)); err != nil {
			return err
		}
	}
}

// pause ends the goroutine that reads.
func (p *LogPipe) pause() error {
	if p.copied == nil {
		return nil
	}
	err := errors.Join(p.reader.SetReadDeadline(time.Now()), <-p.copied)
	p.copied = nil
	return err
}

// Stall stops reading and fills the pipe, so that the next write blocks.
func (p *LogPipe) Stall() error {
	if err := errors.Join(p.Resume(), p.pause()); err != nil {
		return err
	}
	return fill(p.input)
}

// Break closes the reader, so that the next write raises SIGPIPE.
func (p *LogPipe) Break() error {
	if p.reader == nil {
		return nil
	}
	err := errors.Join(p.pause(), p.reader.Close())
	p.reader = nil
	return err
}

// Close copies the rest of the pipe to the file. All processes that write to it must have exited.
func (p *LogPipe) Close() error {
	err := errors.Join(p.Resume(), p.input.Close())
	if p.copied != nil {
		err = errors.Join(err, <-p.copied, p.reader.Close())
	}
	return errors.Join(err, p.file.Close())
}
