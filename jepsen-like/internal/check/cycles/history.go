package cycles

import (
	"fmt"
	"strings"
)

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

// Name is the name of an anomaly. A cycle's name may end in -process or -realtime.
type Name string

// The anomalies, with the names of Adya and Elle. These are cycles:
//
//	G0        only ww edges: the writes of two transactions are interleaved
//	G1c       ww and wr edges: circular information flow
//	G-single  one rw edge: read skew or a lost update
//	G2-item   several rw edges: write skew
//
// The others need no cycle:
//
//	G1a                 a read has an element of a failed transaction
//	G1b                 a read ends between the appends of another transaction
//	incompatible-order  two reads of one key, neither a prefix of the other
//	duplicate           a read has an element twice
//	lost-append         no read has an acknowledged append, although one started after it
//	phantom             a read has an element that no transaction appended
//	internal            a read contradicts its transaction's earlier operations
//	malformed           the history appends one element twice, so nothing else is checked
const (
	G0                Name = "G0"
	G1a               Name = "G1a"
	G1b               Name = "G1b"
	G1c               Name = "G1c"
	GSingle           Name = "G-single"
	G2Item            Name = "G2-item"
	IncompatibleOrder Name = "incompatible-order"
	Duplicate         Name = "duplicate"
	LostAppend        Name = "lost-append"
	Phantom           Name = "phantom"
	Internal          Name = "internal"
	Malformed         Name = "malformed"
)

// ByProcess and ByRealtime are the suffixes of a cycle that needs such an edge. A serial order then
// exists, but contradicts what a client observed. A plain stale read is G-single-realtime.
const (
	ByProcess  Name = "-process"
	ByRealtime Name = "-realtime"
)

// Anomaly is a violation of strict serializability.
type Anomaly struct {
	Name Name
	// Text describes the anomaly. Transactions are named T0, T1 and so on by their indexes in the
	// history.
	Text string
	// Cycle lists the edges of a cycle in order. It is empty for other anomalies.
	Cycle []Edge
}

// String returns the name and the text.
func (a Anomaly) String() string { return fmt.Sprintf("%s: %s", a.Name, a.Text) }

// Kind is the kind of an edge.
type Kind int

// The kinds of edges from a transaction A to a transaction B:
//
//	ww        B's append directly follows A's
//	wr        B read a list that ends with A's append
//	rw        A read a list that does not have B's append yet
//	process   the same process ran B after A
//	realtime  B started after A had completed
const (
	WW Kind = iota
	WR
	RW
	Process
	Realtime
)

var kindNames = [...]string{"ww", "wr", "rw", "process", "realtime"}

// String returns the kind as text, such as "rw".
func (k Kind) String() string { return kindNames[k] }

// Edge says that one transaction must be ordered before another.
type Edge struct {
	From, To int
	Kind     Kind
	// Why names the elements that prove the edge.
	Why string
}

// String returns the edge as text, such as "T3 -rw-> T5 (did not read x+7)".
func (e Edge) String() string {
	text := fmt.Sprintf("T%d -%v-> T%d", e.From, e.Kind, e.To)
	if e.Why != "" {
		text += " (" + e.Why + ")"
	}
	return text
}

// cycleAnomaly describes a cycle, adding a suffix to name if the cycle needs one.
func cycleAnomaly(name Name, cycle []Edge, history []Transaction) Anomaly {
	most := WW
	var text strings.Builder
	for _, edge := range cycle {
		most = max(most, edge.Kind)
		fmt.Fprintf(&text, "\n\t%v", edge)
	}
	for _, edge := range cycle {
		tx := history[edge.From]
		fmt.Fprintf(&text, "\n\tT%d [%d-%d] of process %d: %v", edge.From, tx.Call, tx.Return, tx.Process, tx.Ops)
	}
	switch most {
	case Process:
		name += ByProcess
	case Realtime:
		name += ByRealtime
	}
	return Anomaly{Name: name, Text: "dependency cycle, want none:" + text.String(), Cycle: cycle}
}
