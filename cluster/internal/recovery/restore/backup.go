package restore

import (
	"io"
	"math"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/gunzip"
	"example.com/gstate/tree"
)

// EncodeBytes is the memory for encoding a tree.
const EncodeBytes = 256 << 10

// Backup is the content of a cluster.Backup.
type Backup struct {
	Cluster string
	Time    time.Time
	Tree    *tree.Tree
	// Lifetimes recreates the leases, owners, quotas and declarations.
	Lifetimes []protocol.Operation
}

// ReadBackup decodes a backup, which may be compressed, unless it needs more than limit bytes of memory.
func ReadBackup(r io.Reader, limit int64) (Backup, error) {
	r, _, err := gunzip.Open(r)
	if err != nil {
		return Backup{}, err
	}
	read, err := fsm.DecodeBackupWithin(r, limit)
	if err != nil {
		return Backup{}, err
	}
	taken := time.UnixMilli(int64(min(read.Taken, math.MaxInt64)))
	return Backup{Cluster: read.Cluster, Time: taken, Tree: read.Tree, Lifetimes: read.Lives}, nil
}

// WriteTo implements [io.WriterTo].
func (b Backup) WriteTo(w io.Writer) (int64, error) {
	counting := &countingWriter{target: w}
	taken := uint64(min(max(b.Time.UnixMilli(), 0), math.MaxInt64))
	err := fsm.Backup{Cluster: b.Cluster, Taken: taken, Tree: b.Tree, Lives: b.Lifetimes}.Encode(counting)
	return counting.bytes, err
}

// countingWriter counts the bytes written to target.
type countingWriter struct {
	target io.Writer
	bytes  int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.target.Write(p)
	w.bytes += int64(n)
	return n, err
}
