package checker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
)

// decidedShare is the percentage of revisions that the feeds must cover for a run to be conclusive.
const decidedShare = 90

// Witness replays the change feeds on a model of the tree (package model) and checks every call
// against the replay. The dumps are final reads of the whole tree.
//   - The feeds form one sequence of revisions, with no fork and no unreported gap.
//   - Each acknowledged write appears at its revision with exactly its effect and results, and its
//     conditions hold there.
//   - A rejected write never appears. An indeterminate write appears at most once, after its
//     invocation.
//   - Only items with a lifetime expire.
//   - Each read, rejection, backup, restore and dump matches the tree at its revision.
//
// After a reset a feed restarts with the whole tree, and the other feeds usually cover the gap. If
// they all miss more than 10% of the revisions, the result is undecided.
func Witness(feeds []history.Feed, calls []history.Call, dumps []history.Dump) []Finding {
	return Foreign{}.Witness(feeds, calls, dumps)
}

// Witness is like the function [Witness], for a tree that also contains the foreign subtree. It
// replays the changes in that subtree but does not look for the writes that made them.
func (f Foreign) Witness(feeds []history.Feed, calls []history.Call, dumps []history.Dump) []Finding {
	w := &witness{
		foreign: f,
		log:     merge(feeds), indeterminates: indeterminatesOf(calls), claims: map[uint64]history.Call{}, expiring: expiringItems(calls), shown: shownAt(calls),
		dumps: map[uint64][]history.Dump{},
	}
	w.claim(calls)
	for _, dump := range dumps {
		w.dumps[dump.Revision] = append(w.dumps[dump.Revision], dump)
	}
	w.replay()
	for _, revision := range sortedKeys(w.dumps) {
		w.findings = append(w.findings, Finding{Rule: "witness", Undecided: true, Text: fmt.Sprintf(
			"cannot check the final state: no change feed reached revision %d, at which node %s ended", revision, w.dumps[revision][0].Node)})
	}
	if all := w.decided + w.undecided; w.undecided*100 > all*(100-decidedShare) {
		w.findings = append(w.findings, Finding{Rule: "witness", Undecided: true, Text: fmt.Sprintf(
			"cannot replay the history: %d of %d revisions are in no change feed", w.undecided, all)})
	}
	return w.findings
}

// witness is the state of a replay.
type witness struct {
	log
	foreign Foreign
	tree    *model.Tree
	// claims are the acknowledged writes by revision.
	claims map[uint64]history.Call
	// expiring is the set of items that can expire.
	expiring map[string]bool
	// indeterminates are the writes with an unknown outcome.
	indeterminates indeterminates
	// shown are the reads and rejections by the revision that they observed.
	shown map[uint64][]history.Call
	// dumps are the final dumps by revision. The replay deletes those that it has checked.
	dumps map[uint64][]history.Dump
	// decided and undecided count revisions.
	decided, undecided uint64
}

// replay covers the feeds from their first revision to their last. Writes acknowledged outside that
// range count as undecided.
func (w *witness) replay() {
	all := w.revisions()
	for revision := range w.claims {
		if len(all) == 0 || revision <= all[0] || revision > all[len(all)-1] {
			w.undecided++
		}
	}
	for i, revision := range all {
		if i > 0 && revision-all[i-1]-1 < restoreJump {
			w.undecided += revision - all[i-1] - 1
		}
		switch {
		case i == 0:
			w.begin(revision)
		case w.tree != nil && w.covered(revision):
			w.step(revision)
			w.decided++
		case w.bases[revision] != nil:
			w.begin(revision)
			w.undecided++
		default:
			w.tree = nil
			w.undecided++
		}
		w.observe(revision)
	}
}

// begin restarts the replay from the whole tree that a feed sent at revision.
func (w *witness) begin(revision uint64) {
	tree, err := model.Parse(revision, w.bases[revision])
	if err != nil {
		w.report(revision, "change feed sent an invalid tree: %v", err)
	}
	w.tree = tree
}

// step finds the write that made a revision, and applies the revision's changes.
func (w *witness) step(revision uint64) {
	reported, err := model.Told(w.foreign.others(w.changes[revision].Changes))
	if err == nil {
		w.check(revision, reported)
		err = w.tree.Follow(w.changes[revision].Changes, revision)
	}
	if err != nil {
		w.report(revision, "change feed sent invalid changes: %v", err)
	}
	if base, restarted := w.bases[revision]; restarted && !w.isTree(base) {
		w.report(revision, "a change feed restarted with a tree that differs from the result of the earlier changes")
	}
}

// isTree reports whether text is the JSON of the replayed tree.
func (w *witness) isTree(text json.RawMessage) bool {
	whole, _ := w.tree.Get("")
	return sameJSON(text, whole.JSON)
}

// check finds the write that made a revision's changes.
func (w *witness) check(revision uint64, reported model.Leaves) {
	claim, claimed := w.claims[revision]
	// Other checkers cover the timing of expiries.
	alone := !slices.ContainsFunc(w.changes[revision].Reasons, func(reason string) bool { return reason != "write" && reason != "transaction" })
	if claimed {
		w.checkClaim(revision, reported, claim, alone)
		return
	}
	if !alone || w.foreign.Key != "" && len(reported) == 0 {
		if reported = w.written(reported, nil); len(reported) == 0 {
			return
		}
	}
	if !w.indeterminates.match(revision, reported, w.effectOf) {
		w.report(revision, "unexplained change: the change feed reports %v, but no acknowledged or indeterminate write accounts for it", reported)
	}
}

// checkClaim compares an acknowledged write's expected effect and results with the feed. alone is
// set if nothing expired in the same revision.
func (w *witness) checkClaim(revision uint64, reported model.Leaves, claim history.Call, alone bool) {
	effect, refusal, results, err := w.tree.Decide(claim.Request)
	if !alone {
		reported = w.written(reported, w.tree.Changed(effect))
	}
	switch {
	case err != nil:
	case refusal.Code != "":
		w.report(revision, "a write was acknowledged, want a rejection with %s", refusal.Code, claim)
	case !reflect.DeepEqual(w.tree.Changed(effect), reported):
		w.report(revision, "wrong effect of an acknowledged write: the change feed reports %v, want %v", reported, w.tree.Changed(effect), claim)
	case !gives(claim.Results, results):
		w.report(revision, "a transaction returned %s, want %s", compact(claim.Results), compact(results), claim)
	}
}

// written returns the reported changes without the expiries that are not part of the write's
// effect. Only items with a lifetime can expire, whatever reason the feed gives.
func (w *witness) written(reported, effect model.Leaves) model.Leaves {
	written := model.Leaves{}
	for leaf, text := range reported {
		if _, its := effect[leaf]; its || text != "" || !w.mayExpire(leaf) {
			written[leaf] = text
		}
	}
	return written
}

// mayExpire reports whether a leaf is at or under an item that can expire.
func (w *witness) mayExpire(leaf string) bool {
	for item := leaf; item != ""; item = parent(item) {
		if w.expiring[item] {
			return true
		}
	}
	return false
}

// gives reports whether a response's non-null results equal the expected ones.
func gives(reported []json.RawMessage, results []any) bool {
	for place, result := range reported {
		if place >= len(results) || string(result) != "null" && !sameJSON(result, results[place]) {
			return false
		}
	}
	return true
}

// effectOf returns the leaves that a write would change now, or false if the model cannot tell. A
// rejected write changes none.
func (w *witness) effectOf(call history.Call) (model.Leaves, bool) {
	effect, _, err := w.tree.Effect(call.Request)
	return w.tree.Changed(effect), err == nil
}

// observe compares the responses at a revision with the replayed tree, if there is one.
func (w *witness) observe(revision uint64) {
	if w.tree == nil {
		return
	}
	for _, dump := range w.dumps[revision] {
		if !w.isTree(dump.Root) {
			w.contradict("the final tree of node %s differs from the replay of the change feeds", dump.Node)
		}
	}
	delete(w.dumps, revision)
	for _, call := range w.shown[revision] {
		switch call.Function {
		case history.Get:
			w.observeRead(revision, call)
		case history.Backup, history.Restore:
			w.observeBackup(revision, call)
		default:
			w.observeRefusal(revision, call)
		}
	}
}

func (w *witness) observeRead(revision uint64, call history.Call) {
	value, modified := w.tree.Get(call.Item)
	switch {
	case value.Is != call.Found:
		w.report(revision, "wrong read: found is %v, want %v", call.Found, value.Is, call)
	case value.Is && call.Whole != nil && !sameJSON(call.Whole, value.JSON):
		w.report(revision, "wrong read: got %s, want %v", call.Whole, value.JSON, call)
	case value.Is && call.Whole == nil && !showsNumber(call.Value, value.JSON):
		w.report(revision, "wrong read: got %d, want %v", call.Value, value.JSON, call)
	case value.Is && modified > 0 && call.Modified > 0 && modified != call.Modified:
		w.report(revision, "wrong read: the item's newest change is at revision %d, want %d", call.Modified, modified, call)
	}
}

// observeBackup compares a backup with the tree that it was taken from, or that its restore
// produced. A restore drops the backup's ephemeral items and keeps the existing leased and
// ephemeral items.
func (w *witness) observeBackup(revision uint64, call history.Call) {
	backup := fmt.Sprintf("the backup that call %d took from node %s", call.Number, call.Node)
	if call.Function == history.Restore {
		backup = fmt.Sprintf("the backup that call %d restored through node %s", call.Number, call.Node)
	}
	root, err := valueIn(call.Whole)
	if err != nil {
		w.report(revision, "%s contains invalid JSON: %v", backup, err, call)
		return
	}
	differs := w.tree.Changed(model.Effect{"": {JSON: root, Is: true}})
	maps.DeleteFunc(differs, func(leaf, _ string) bool {
		item := strings.TrimPrefix(leaf, "/")
		// The calls do not say which items of the foreign subtree have leases.
		foreign := w.foreign.Key != "" && strings.HasPrefix(item, w.foreign.Key+"/")
		return call.Function == history.Restore && (foreign || w.mayExpire(item))
	})
	if len(differs) > 0 {
		w.report(revision, "%s differs from the tree at this revision; in the backup, %s", backup, firstLeaves(differs), call)
	}
}

// listedLeaves limits the leaves that a finding lists.
const listedLeaves = 5

// firstLeaves describes the first few leaves, and counts the others.
func firstLeaves(all model.Leaves) string {
	if len(all) <= listedLeaves {
		return all.String()
	}
	first := model.Leaves{}
	for _, leaf := range sortedKeys(all)[:listedLeaves] {
		first[leaf] = all[leaf]
	}
	return fmt.Sprintf("%v, and %d more leaves differ", first, len(all)-listedLeaves)
}

// observeRefusal checks a rejection. It skips transactions that read, because their conditions
// depend on what they read, which a rejection does not report.
func (w *witness) observeRefusal(revision uint64, call history.Call) {
	reads := func(c history.Clause) bool { return c.Function == history.Get }
	_, refusal, err := w.tree.Effect(call.Request)
	if err == nil && !slices.ContainsFunc(call.Then, reads) && refusal.Code != call.Code {
		w.report(revision, "wrong rejection: got %s, want %s", call.Code, cmp.Or(refusal.Code, "success"), call)
	}
}

// sameJSON reports whether text is the JSON of v.
func sameJSON(text json.RawMessage, v any) bool {
	read, err := valueIn(text)
	return err == nil && reflect.DeepEqual(read, v)
}

// equalJSON reports whether two texts encode the same value.
func equalJSON(a, b json.RawMessage) bool {
	if bytes.Equal(a, b) {
		return true
	}
	v, err := valueIn(b)
	return err == nil && sameJSON(a, v)
}

// valueIn decodes JSON, keeping numbers as text.
func valueIn(text json.RawMessage) (v any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&v)
	return v, err
}

// showsNumber reports whether v is the number, or an object whose only field is the number.
func showsNumber(number int64, v any) bool {
	if fields, ok := v.(map[string]any); ok && len(fields) == 1 {
		for _, field := range fields {
			v = field
		}
	}
	return v == json.Number(fmt.Sprint(number))
}

// neighbors is the number of revisions that a finding shows on each side.
const neighbors = 3

// report adds a finding that lists the writes around revision. If the last argument is a
// history.Call, it is listed last and is not formatted.
func (w *witness) report(revision uint64, format string, args ...any) {
	finding := Finding{Rule: "witness"}
	for near := revision - min(revision, neighbors); near <= revision+neighbors; near++ {
		if call, claimed := w.claims[near]; claimed {
			finding.Calls = append(finding.Calls, call)
		}
	}
	if last := len(args) - 1; last >= 0 {
		if call, ok := args[last].(history.Call); ok {
			finding.Calls = append(finding.Calls, call)
			args = args[:last]
		}
	}
	finding.Text = fmt.Sprintf("revision %d: "+format, append([]any{revision}, args...)...)
	w.findings = append(w.findings, finding)
}

// settled returns the calls with each indeterminate write resolved by its outcome lookup, if it has
// one.
func settled(calls []history.Call) []history.Call {
	reported := map[int64]history.Call{}
	for _, call := range calls {
		if call.Function == history.Outcome && (call.Kind == history.OK || call.Code == history.GivenUp) {
			reported[call.Of] = call
		}
	}
	calls = slices.Clone(calls)
	for i, call := range calls {
		if outcome, asked := reported[call.Number]; asked {
			calls[i].Kind, calls[i].Answer, calls[i].Returned = outcome.Kind, outcome.Answer, outcome.Returned
		}
	}
	return calls
}

// claim records the acknowledged writes, including those resolved by a lookup. Their revisions must
// be unique and above their floors.
func (w *witness) claim(calls []history.Call) {
	known := floors(calls)
	for _, call := range settled(calls) {
		if call.Kind != history.OK || !call.Function.Writes() {
			continue
		}
		other, taken := w.claims[call.Revision]
		switch floor := known[call.Number]; {
		case taken:
			w.report(call.Revision, "two writes were acknowledged with this revision; the other is write #%d", other.Number, call)
		case call.Revision <= floor.revision:
			w.report(call.Revision, "real-time order violated: a write was acknowledged with this revision, want more than %d, "+
				"which was returned before it was invoked", floor.revision, call)
		}
		w.claims[call.Revision] = call
	}
}

// expiringItems returns the items to which some write gave a lifetime.
func expiringItems(calls []history.Call) map[string]bool {
	items := map[string]bool{}
	for _, call := range calls {
		if call.Ends() || call.While != "" {
			items[call.Item] = true
		}
	}
	return items
}

// shownAt returns the reads, backups, restores and decided rejections by the revision that they
// observed.
func shownAt(calls []history.Call) map[uint64][]history.Call {
	shown := map[uint64][]history.Call{}
	for _, call := range calls {
		read := call.Kind == history.OK && (call.Function == history.Get || call.Function == history.Backup)
		restore := call.Kind == history.OK && call.Function == history.Restore
		refusal := call.Kind == history.Fail && call.Decided() && call.Function.Writes()
		if call.Revision > 0 && (read || restore || refusal) {
			shown[call.Revision] = append(shown[call.Revision], call)
		}
	}
	return shown
}

// indeterminates holds the writes with an unknown outcome, under each item that they touch.
type indeterminates map[string][]*indeterminate

type indeterminate struct {
	call history.Call
	// floor is a revision that existed before the write was invoked.
	floor uint64
	// matched is set once the write has been matched with a revision.
	matched bool
}

func indeterminatesOf(calls []history.Call) indeterminates {
	all, known := indeterminates{}, floors(calls)
	for _, call := range settled(calls) {
		if call.Kind != history.Info || !call.Function.Writes() {
			continue
		}
		one := &indeterminate{call: call, floor: known[call.Number].revision}
		for _, item := range touched(call.Request) {
			all[item] = append(all[item], one)
		}
	}
	return all
}

// touched returns the items that a write may change.
func touched(request history.Request) []string {
	if request.Function != history.Transact {
		return []string{request.Item}
	}
	var items []string
	for _, clause := range request.Then {
		items = append(items, clause.Item)
	}
	return items
}

// match matches a revision's changes with an indeterminate write that is not matched yet. It
// prefers an exact match to a write whose effect the model cannot compute, because another revision
// may need that write.
func (s indeterminates) match(revision uint64, reported model.Leaves, effectOf func(history.Call) (model.Leaves, bool)) bool {
	var doubtful *indeterminate
	for one := range s.near(reported) {
		if one.matched || one.floor >= revision {
			continue
		}
		effect, known := effectOf(one.call)
		if known && reflect.DeepEqual(effect, reported) {
			one.matched = true
			return true
		}
		if !known && doubtful == nil {
			doubtful = one
		}
	}
	if doubtful != nil {
		doubtful.matched = true
	}
	return doubtful != nil
}

// near yields the indeterminate writes that may have touched one of the leaves.
func (s indeterminates) near(reported model.Leaves) iter.Seq[*indeterminate] {
	return func(yield func(*indeterminate) bool) {
		for _, leaf := range sortedKeys(reported) {
			for item := leaf; ; item = parent(item) {
				for _, one := range s[item] {
					if !yield(one) {
						return
					}
				}
				if item == "" {
					break
				}
			}
		}
	}
}
