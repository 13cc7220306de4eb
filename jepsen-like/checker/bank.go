package checker

import (
	"encoding/json"
	"fmt"

	"example.com/gstate/jepsen-like/history"
)

// Bank checks that every read of the accounts under item shows the total sum and no overdraft. It
// does not use revisions.
func Bank(item string, sum int, calls []history.Call, dumps []history.Dump) []Finding {
	type account struct{ Balance int }
	return eachRead("bank", item, calls, dumps, func(accounts map[string]account) string {
		total := 0
		for _, name := range sortedKeys(accounts) {
			balance := accounts[name].Balance
			if balance < 0 {
				return fmt.Sprintf("account %s is overdrawn: balance is %d, want at least 0", name, balance)
			}
			total += balance
		}
		if total != sum {
			return fmt.Sprintf("total balance is %d, want %d", total, sum)
		}
		return ""
	})
}

// OnCall checks that every read of the doctors under item shows at least one on call. It does not
// use revisions.
func OnCall(item string, calls []history.Call, dumps []history.Dump) []Finding {
	type doctor struct{ On bool }
	return eachRead("on-call", item, calls, dumps, func(doctors map[string]doctor) string {
		for _, doctor := range doctors {
			if doctor.On {
				return ""
			}
		}
		return "write skew: no doctor is on call, want at least one"
	})
}

// eachRead calls judge on the children of item in each read and each dump. judge returns a
// description of the violation, or "".
func eachRead[C any](rule, item string, calls []history.Call, dumps []history.Dump, check func(map[string]C) string) []Finding {
	var findings []Finding
	for _, call := range readsAt(item, calls, dumps) {
		var children map[string]C
		text := ""
		if err := json.Unmarshal(call.Whole, &children); err != nil {
			text = fmt.Sprintf("a read of %s did not return an object of objects: %v", item, err)
		} else {
			text = check(children)
		}
		if text != "" {
			findings = append(findings, Finding{Rule: rule, Text: text, Calls: []history.Call{call}})
		}
	}
	return findings
}

// readsAt returns the reads that found the item, followed by one read per dump.
func readsAt(item string, calls []history.Call, dumps []history.Dump) []history.Call {
	var reads []history.Call
	for _, call := range calls {
		if call.Function == history.Get && call.Found {
			reads = append(reads, call)
		}
	}
	for _, dump := range dumps {
		var members map[string]json.RawMessage
		if json.Unmarshal(dump.Root, &members) == nil && members[item] != nil {
			read := seen(item, dump)
			read.Found, read.Whole = true, members[item]
			reads = append(reads, read)
		}
	}
	return reads
}
