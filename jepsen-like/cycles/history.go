package cycles

import "fmt"

// Outcome is what a client knows of its transaction.
type Outcome int

const (
	// OK means that the transaction committed.
	OK Outcome = iota
	// Failed means that it did not commit and never will.
	Failed
	// Unknown means that it may have committed, or may still commit.
	Unknown
)

// Transaction is one transaction as its client saw it.
type Transaction struct {
	// Process identifies the client, which runs one transaction at a time.
	Process int
	// Call and Return are the start and end on a clock that all clients share, such as a counter.
	// Equal instants are concurrent. Return is ignored if the outcome is unknown.
	Call, Return int64
	Outcome      Outcome
	Ops          []Op
}

// Op is a micro-operation, created by Append or Read.
type Op struct {
	Key string
	// Reads is set for a read.
	Reads bool
	// Element is what was appended.
	Element int
	// List is what was read, including the transaction's own earlier appends.
	List []int
}

// Append is the micro-operation that appends an element to the list of a key.
func Append(key string, element int) Op {
	return Op{Key: key, Element: element}
}

// Read is the micro-operation that read this list of a key.
func Read(key string, list ...int) Op {
	return Op{Key: key, Reads: true, List: list}
}

// shownMax limits the printed elements of a list. Anomalies concern the last ones.
const shownMax = 8

// String returns the operation as text, such as "x+3" or "x=[1 2]", and for a
// long list only its end and its length.
func (o Op) String() string {
	n := len(o.List)
	switch {
	case !o.Reads:
		return fmt.Sprintf("%s+%d", o.Key, o.Element)
	case n > shownMax:
		return fmt.Sprintf("%s=%v (the last %d of %d)", o.Key, o.List[n-shownMax:], shownMax, n)
	}
	return fmt.Sprintf("%s=%v", o.Key, o.List)
}

// element is an element of the list of a key.
type element struct {
	key   string
	value int
}

func (e element) String() string { return fmt.Sprintf("%s+%d", e.key, e.value) }

// read is a read of a committed transaction.
type read struct {
	by  int
	key string
	// list is the result, and own is the number of its last elements that the transaction itself
	// appended.
	list []int
	own  int
}

// outside returns the elements that other transactions appended.
func (r read) outside() []int { return r.list[:max(len(r.list)-r.own, 0)] }
