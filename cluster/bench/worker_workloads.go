package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// These kinds require [Worker.Prepare], which also accepts Writes.
const (
	FlatRecords   Kind = "flat-records"
	NestedRecords Kind = "nested-records"
	ExactTTLs     Kind = "exact-ttls"
	CheapTTLs     Kind = "cheap-ttls"
	APIWrites     Kind = "api-writes"
	APIReads      Kind = "api-reads"
)

// itemTTL is long enough that no item expires during an experiment.
const itemTTL = time.Hour

// WorkloadSpec describes one node's part of a workload.
type WorkloadSpec struct {
	Name string
	Kind Kind
	// Suffix ends the keys, so that no other node or workload writes them.
	Suffix string
	// Keys is the number of keys that the operations cycle through, or 0 for a new key each time.
	Keys int
}

// item returns the key of the nth operation, and a version that rises by 1 with each use of that key.
func (s WorkloadSpec) item(n int) (key string, version int) {
	version = n
	if s.Keys > 0 {
		n, version = n%s.Keys, n%s.Keys+n/s.Keys
	}
	// An odd factor scatters the keys without collisions. Writing them in order would be cheaper.
	return strconv.FormatUint(uint64(uint32(n)*2654435761), 16) + s.Suffix, version
}

// itemOperation reads or writes a key. version selects the content of a record.
type itemOperation func(ctx context.Context, key string, version int) error

// Prepare writes the keys of a workload once, and makes it available as Load.Workload.
func (w *Worker) Prepare(spec WorkloadSpec, _ *struct{}) error {
	op, err := w.itemOperation(spec.Kind)
	if err != nil {
		return err
	}
	var next atomic.Int64
	step := func(ctx context.Context, op itemOperation) error {
		key, version := spec.item(int(next.Add(1)) - 1)
		return op(ctx, key, version)
	}
	if w.workloads == nil {
		w.workloads = make(map[string]operation)
	}
	w.workloads[spec.Name] = func(ctx context.Context, _ int, _ string) error { return step(ctx, op) }
	create := op
	if spec.Kind == APIWrites || spec.Kind == APIReads {
		create = leafWrites(w.member.Write)
	}
	return Fill{To: spec.Keys, Clients: fillers}.each(func(ctx context.Context, _ int) error { return step(ctx, create) })
}

// itemOperation returns the operation of a workload. A client that it connects lasts until the process exits.
func (w *Worker) itemOperation(kind Kind) (itemOperation, error) {
	expirer, expires := w.member.(system.Expirer)
	server, serves := w.member.(system.Server)
	switch {
	case kind == Writes:
		return leafWrites(w.member.Write), nil
	case kind == FlatRecords:
		return func(ctx context.Context, key string, version int) error {
			return system.WriteRecord(ctx, w.member, key, version)
		}, nil
	case kind == NestedRecords:
		return func(ctx context.Context, key string, version int) error {
			return system.WriteNestedRecord(ctx, w.member, key, version)
		}, nil
	case kind == ExactTTLs && expires:
		return leafWrites(expirer.ExactTTL(itemTTL)), nil
	case kind == CheapTTLs && expires:
		return leafWrites(expirer.CheapTTL(itemTTL)), nil
	case (kind == APIWrites || kind == APIReads) && serves:
		client, err := server.Connect()
		if err != nil {
			return nil, err
		}
		if kind == APIWrites {
			return leafWrites(client.Write), nil
		}
		return leafReads(client), nil
	}
	return nil, fmt.Errorf("the system has no workload of kind %q", kind)
}

func leafWrites(write system.WriteFunc) itemOperation {
	filler := strings.Repeat("v", valueBytes)
	return func(ctx context.Context, key string, _ int) error { return write(ctx, key, uniqueValue(filler)) }
}

func leafReads(client system.Client) itemOperation {
	return func(ctx context.Context, key string, _ int) error {
		value, err := client.Read(ctx, key)
		if err == nil && len(value) != valueBytes {
			err = fmt.Errorf("key %q has %d bytes, want %d", key, len(value), valueBytes)
		}
		return err
	}
}
