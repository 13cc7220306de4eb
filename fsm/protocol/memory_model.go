package protocol

import "example.com/gstate/tree"

// MemoryModel estimates memory under one way to pack items. Its value is a feature level.
// Admission uses the earlier models as upper bounds of this release's.
//
//	level    items
//	0 to 4   Every item has its own record; see tree.Internals.UnpackedMemory.
//	5 and 6  Small objects and arrays are packed; see tree.Internals.NarrowMemory.
//	7 to 9   Objects and arrays of up to 60 children and 4 KiB are packed; see [tree.Item.Memory].
//
// The memory of lifetimes depends on the feature level of the state instead, which determines their layout.
//
// All members that run together must estimate a state alike. A release that changes an estimate must
// therefore make it depend on the feature level of the state, never on the member's release.
type MemoryModel Level

// OwnModel is the model of this release.
const OwnModel = MemoryModel(KnownLevel)

// NarrowModel is the last model that does not pack wide records. No state counts more under a later one.
const NarrowModel MemoryModel = 6

// Packs reports whether the model packs small objects and arrays.
func (m MemoryModel) Packs() bool { return m >= 5 }

// DeferredMemory is the most that on-leave operations add when they run.
type DeferredMemory struct {
	// Narrow holds up to NarrowModel, and Wide is what the unpacking of wide records adds to it.
	Narrow, Wide int64
}

// Add adds other to d.
func (d *DeferredMemory) Add(other DeferredMemory) {
	d.Narrow, d.Wide = d.Narrow+other.Narrow, d.Wide+other.Wide
}

// Subtract takes other away from d.
func (d *DeferredMemory) Subtract(other DeferredMemory) {
	d.Narrow, d.Wide = d.Narrow-other.Narrow, d.Wide-other.Wide
}

// maxNarrowUnpacking is tree.MaxUnpackingMemory under NarrowModel.
const maxNarrowUnpacking = 2832

// MaxUnpacking returns the most that an operation which stores a value adds by unpacking, in any
// state. It can unpack the items on its path, and on the path to each object of a value that is merged.
func (m MemoryModel) MaxUnpacking(kind OperationKind, parents int) int64 {
	if kind != OpSet && kind != OpUpdate {
		parents = 0
	}
	if m <= NarrowModel {
		return int64(max(parents, 1)) * maxNarrowUnpacking
	}
	return int64(max(parents, 1)) * tree.MaxUnpackingMemory
}
