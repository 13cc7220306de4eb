package protocol

// MaxCost is the budget of one command from feature level 3 on, in units of about
// one allocated byte. It allows a value of about 1,000,000 leaves or 450,000 arrays
// and objects. Every condition and operation is charged before it runs, and a
// command that exceeds the budget fails with [CodeTooLarge]. [EncodeBody] rejects a
// command whose encoding alone shows that.
//
// A command that only has remove and delete operations always fits, unless they have [Operation].Spares.
// The work that follows a removal has a budget of its own, and later ticks do what exceeds it.
const MaxCost = 128 << 20

// Unit costs of a command's work. One unit is about one allocated byte or a few nanoseconds. The
// costs determine which commands are rejected and where a cascade pauses, so changing one requires
// a new feature level.
const (
	ByteCost      = 2    // one byte of a command: copying, validating and hashing it
	ItemCost      = 128  // one item of a value: decoding, building and hashing it
	ParentCost    = 160  // in addition for an array or object
	LookupCost    = 32   // following one key of a path
	CompareCost   = 3    // comparing two short leaves
	conditionCost = 256  // one condition
	OperationCost = 1024 // one operation, with the pages that it copies
	queryByteCost = 96   // one byte of the text of a query
	QueryWorkCost = 128  // one unit of MaxQueryWork
	CheckCost     = 512  // reading a lifetime record or an index list
	RecordCost    = 2048 // creating, changing or ending a lifetime record or a setting
	IndexCost     = 768  // one entry of the "beneath" index
)

// costLimit names MaxCost in a LimitError.
const costLimit = "cost"

// CostError returns the error of a command whose cost exceeds [MaxCost].
func CostError(cost int64) error { return &LimitError{costLimit, cost, MaxCost} }
