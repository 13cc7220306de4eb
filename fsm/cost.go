package fsm

// The prices of a command's work. One unit stands for about one allocated byte or
// a few nanoseconds. From feature level 3 on they decide which commands are
// rejected and where a cascade pauses, so changing one needs a new level.
const (
	byteCost      = 2    // one byte of a command: copying, validating and hashing it
	itemCost      = 128  // one item of a value: decoding, building and hashing it
	parentCost    = 160  // in addition for an array or object
	lookupCost    = 32   // following one key of a path
	conditionCost = 256  // one condition
	operationCost = 1024 // one operation, with the pages that it copies
	queryByteCost = 96   // one byte of the text of a query
	recordCost    = 2048 // creating, changing or ending a lifetime record
	indexCost     = 768  // one entry of the "beneath" index
)
