package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// absent represents a missing item in EDN. Knossos treats a read of nil as unconstrained.
const absent = ":absent"

// WriteEDN writes a history in Jepsen's format, one map per line:
//
//	{:index 7, :time 1203000, :type :invoke, :process 3, :f :cas, :value ["registers/r1" [4 9]], :node "a"}
//	{:index 8, :time 1204000, :type :info, :process :nemesis, :f :kill, :value ["b" "leader"]}
//
// Items are independent registers with the model (cas-register :absent), so each value is a
// jepsen.independent/tuple of the item and the operation's value. An insert is a :cas from :absent,
// and a removal is a :write of :absent. A conditional write is a :cas from the item's value at the
// condition's revision, or a weaker :write if no response shows that value. A :local-read may be
// stale and must be filtered out.
//
// List transactions and their reads are :txn operations of Elle's list-append. Other operations
// keep their own names, as do those on items that can expire or that transactions change.
func WriteEDN(w io.Writer, events []Event) error {
	out := bufio.NewWriter(w)
	known := registersOf(events)
	for _, event := range events {
		if _, err := fmt.Fprintln(out, known.line(event)); err != nil {
			return fmt.Errorf("history in EDN: %w", err)
		}
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("history in EDN: %w", err)
	}
	return nil
}

// version identifies one version of an item.
type version struct {
	item     string
	revision uint64
}

// registers is what a history shows about its items.
type registers struct {
	// values holds the known value of each version, in EDN.
	values map[version]string
	// others are the items that are not registers, because they can expire or transactions change
	// them.
	others map[string]bool
	// lists are the items that transactions append to, and their parents.
	lists map[string]bool
}

func registersOf(events []Event) registers {
	known := registers{map[version]string{}, map[string]bool{}, map[string]bool{}}
	for _, event := range events {
		if event.Ends() || event.While != "" {
			known.others[event.Item] = true
		}
		for _, clause := range event.Then {
			known.others[clause.Item] = true
			if parent, _, found := strings.Cut(clause.Item, "/"); found && clause.Function == Append {
				known.lists[clause.Item], known.lists[parent] = true, true
			}
		}
		switch {
		case event.Kind != OK || event.Revision == 0 || event.Function == Transact:
		case event.Function == Remove:
			known.values[version{event.Item, event.Revision}] = absent
		case event.Function.Writes():
			known.values[version{event.Item, event.Revision}] = fmt.Sprint(event.Number)
		case event.Function == Get && event.Found:
			known.values[version{event.Item, event.Modified}] = fmt.Sprint(event.Value)
		}
	}
	return known
}

func (r registers) line(event Event) string {
	fields := []string{
		fmt.Sprintf(":index %d", event.Index),
		fmt.Sprintf(":time %d", event.Time.Nanoseconds()),
		":type " + word(string(event.Kind)),
	}
	if event.Process < 0 {
		process := ":nemesis" // Jepsen gives names to the processes that are not clients
		if event.Process != Nemesis {
			process = ":onlooker"
		}
		fields = append(fields, ":process "+process, ":f "+word(string(event.Function)), ":value "+pair(quote(event.Node), quote(event.Detail)))
	} else {
		f, value := r.operation(event)
		fields = append(fields, fmt.Sprintf(":process %d", event.Process), ":f "+f, ":value "+value, ":node "+quote(event.Node))
		switch {
		case event.Kind == Invoke || event.Kind == OK:
		case event.Code != "":
			fields = append(fields, ":error "+word(event.Code))
		default:
			fields = append(fields, ":error "+quote(event.Detail))
		}
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

// operation returns Jepsen's function and value for an event. An operation without an equivalent
// keeps its name.
func (r registers) operation(event Event) (f, value string) {
	number := fmt.Sprint(event.Number)
	switch {
	case r.lists[event.Item]:
		return ":txn", microOperations(event)
	case r.others[event.Item] || !strings.Contains(event.Item, "/"):
		return word(string(event.Function)), tuple(event, number)
	}
	switch event.Function {
	case Get:
		if event.Linearizable {
			return ":read", tuple(event, read(event))
		}
		return ":local-read", tuple(event, read(event))
	case Insert:
		return ":cas", tuple(event, pair(absent, number))
	case Remove:
		return ":write", tuple(event, absent)
	case Put, Update:
		if old, known := r.values[version{event.Item, event.IfMatch}]; known {
			return ":cas", tuple(event, pair(old, number))
		}
		return ":write", tuple(event, number)
	}
	return word(string(event.Function)), tuple(event, number)
}

// microOperations returns a transaction's appends and reads in Elle's format. A read of all lists
// becomes one read per list that it found.
func microOperations(event Event) string {
	var list []string
	for place, clause := range event.Then {
		key := quote(clause.Item)
		switch {
		case clause.Function == Append:
			list = append(list, fmt.Sprintf("[:append %s %s]", key, clause.Value))
		case event.Kind == OK && place < len(event.Results):
			list = append(list, fmt.Sprintf("[:r %s %s]", key, vector(event.Results[place])))
		default:
			list = append(list, fmt.Sprintf("[:r %s nil]", key))
		}
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(event.Whole, &members) == nil {
		for _, key := range slices.Sorted(maps.Keys(members)) {
			list = append(list, fmt.Sprintf("[:r %s %s]", quote(event.Item+"/"+key), vector(members[key])))
		}
	}
	return "[" + strings.Join(list, " ") + "]"
}

// vector converts a JSON array of numbers to EDN.
func vector(list json.RawMessage) string {
	if string(list) == "null" {
		return "[]"
	}
	return strings.ReplaceAll(string(list), ",", " ")
}

// read returns the value of a read, or nil for an invocation or a failure.
func read(event Event) string {
	switch {
	case event.Kind != OK:
		return "nil"
	case !event.Found:
		return absent
	}
	return fmt.Sprint(event.Value)
}

// tuple is the value of an operation on one of many independent items.
func tuple(event Event, value string) string { return pair(quote(event.Item), value) }

func pair(a, b string) string { return "[" + a + " " + b + "]" }

var keyword = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]*$`)

// word returns a keyword, or a string if it cannot be one.
func word(text string) string {
	if keyword.MatchString(text) {
		return ":" + text
	}
	return quote(text)
}

// quote returns an EDN string, which has the same escapes as JSON.
func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}
