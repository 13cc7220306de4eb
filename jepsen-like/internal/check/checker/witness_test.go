package checker_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

// resetEvent returns the event with which a feed starts, or restarts after a gap.
func resetEvent(revision uint64, whole string) history.News {
	return history.News{Revision: revision, Gap: true, Whole: json.RawMessage(whole)}
}

// changeEvent returns an event that sets the test item to number, or deletes it if number is 0.
func changeEvent(revision uint64, number int64) history.News {
	change := history.Change{Path: "set.x"}
	if number != 0 {
		change.New = json.RawMessage(fmt.Sprint(number))
	} else {
		change.Old = json.RawMessage("1")
	}
	return history.News{Node: "a", Revision: revision, Changes: []history.Change{change}, Reasons: []string{"write"}}
}

// removalEvent returns an event that deletes items.
func removalEvent(revision uint64, paths ...string) history.News {
	news := history.News{Node: "a", Revision: revision, Reasons: []string{"write"}}
	for _, path := range paths {
		news.Changes = append(news.Changes, history.Change{Path: path, Old: json.RawMessage("1")})
	}
	return news
}

func because(reason string, news history.News) history.News {
	news.Reasons = []string{reason}
	return news
}

func feed(name string, news ...history.News) history.Feed {
	return history.Feed{Name: name, News: news}
}

// root returns a final dump with the whole tree.
func root(revision uint64, whole string) []history.Dump {
	return []history.Dump{{Node: "a", Revision: revision, Root: json.RawMessage(whole)}}
}

func TestWitness(t *testing.T) {
	const insert, put, remove = history.Insert, history.Put, history.Remove
	type calls = []history.Call
	begun := resetEvent(4, `{"set":{}}`)
	reported := func(news ...history.News) []history.Feed {
		return []history.Feed{feed("a", append([]history.News{begun}, news...)...)}
	}
	inserted := acked(insert, 1, 0, 1, 5)
	leased := inserted
	leased.TTL = time.Second
	kept := on("set/y", unknown(insert, 9, 0))
	kept.While = theItem
	for _, test := range []struct {
		name  string
		feeds []history.Feed
		calls calls
		end   []history.Dump
		want  string
	}{
		{"a write in the feed", reported(changeEvent(5, 1)), calls{inserted}, root(5, `{"set":{"x":1}}`), ""},
		{"a write in the feed with another value", reported(changeEvent(5, 2)), calls{inserted}, nil, "the change feed reports set/x is 2"},
		{"a write in the feed without an effect", reported(history.News{Revision: 5}), calls{inserted}, nil, "want set/x is 1"},
		{"a change without a write", reported(changeEvent(5, 1)), nil, nil, "no acknowledged or indeterminate write accounts for it"},
		{"a rejected write in the feed", reported(changeEvent(5, 1)), calls{refused(insert, 1, 0, 1, "busy", 0)}, nil, "unexplained change"},
		{"a write that should have been rejected", reported(changeEvent(5, 1), changeEvent(6, 2)), calls{inserted, acked(insert, 2, 2, 3, 6)}, nil, "want a rejection with exists"},
		{"an unknown write in the feed", reported(changeEvent(5, 1)), calls{unknown(insert, 1, 0)}, nil, ""},
		{"an unknown write missing from the feed", reported(), calls{unknown(insert, 1, 0)}, nil, ""},
		{"an unknown write twice in the feed", reported(changeEvent(5, 1), changeEvent(6, 0), changeEvent(7, 1)),
			calls{unknown(insert, 1, 0), acked(remove, 2, 1, 2, 6)}, nil, "revision 7"},
		{"an unknown write in the feed before it was sent", reported(changeEvent(5, 1)), calls{missed(2, 0, 1, 5), unknown(insert, 1, 2)}, nil, "revision 5"},
		{"an expired item", reported(changeEvent(5, 1), because("lease", changeEvent(6, 0))), calls{leased}, root(6, `{"set":{}}`), ""},
		{"a removal that deletes a dependent item", reported(changeEvent(5, 1), because("keeper", removalEvent(6, "set.x", "set.y"))),
			calls{kept, inserted, acked(remove, 2, 2, 3, 6)}, nil, ""},
		{"a removal reported only for another item", reported(changeEvent(5, 1), because("keeper", removalEvent(6, "set.y"))),
			calls{kept, inserted, acked(remove, 2, 2, 3, 6)}, nil, "want set/x is gone"},
		{"an item without a lease that expires", reported(changeEvent(5, 1), because("lease", changeEvent(6, 0))), calls{inserted}, nil,
			"the change feed reports set/x is gone, but no"},
		{"an item changed with the reason lease", reported(changeEvent(5, 1), because("lease", changeEvent(6, 2))), calls{leased}, nil,
			"the change feed reports set/x is 2, but no"},
		{"an item without an owner that is deleted with another", reported(changeEvent(5, 1), because("keeper", removalEvent(6, "set.x", "set.y"))),
			calls{inserted, acked(remove, 2, 2, 3, 6)}, nil, "the change feed reports set/x is gone, set/y is gone"},
		{"an unknown removal that deletes a dependent item", reported(changeEvent(5, 1), because("keeper", removalEvent(6, "set.x", "set.y"))),
			calls{kept, inserted, unknown(remove, 2, 2)}, nil, ""},
		{"a write whose revision has only an expiry", reported(changeEvent(5, 1), because("lease", changeEvent(6, 0))),
			calls{inserted, acked(put, 2, 2, 3, 6)}, nil, "want set/x is 2"},
		{"a condition that did not hold", reported(changeEvent(5, 1), changeEvent(6, 2), changeEvent(7, 3)),
			calls{inserted, acked(put, 2, 2, 3, 6), since(5, acked(put, 3, 2, 4, 7))}, nil, "want a rejection with conflict"},

		{"a correct read", reported(changeEvent(5, 1)), calls{inserted, seen(2, 2, 3, 5, 1, 5)}, nil, ""},
		{"a read of another number", reported(changeEvent(5, 1)), calls{inserted, seen(2, 2, 3, 5, 3, 5)}, nil, "wrong read: got 3"},
		{"a read of another change", reported(changeEvent(5, 1)), calls{inserted, seen(2, 2, 3, 5, 1, 4)}, nil, "newest change is at revision 4"},
		{"a read that misses the item", reported(changeEvent(5, 1)), calls{inserted, missed(2, 2, 3, 5)}, nil, "wrong read: found is false"},
		{"a correct rejection", reported(changeEvent(5, 1)), calls{inserted, refused(insert, 2, 2, 3, history.Exists, 5)}, nil, ""},
		{"a wrong rejection", reported(changeEvent(5, 1)), calls{inserted, refused(remove, 2, 2, 3, history.NotFound, 5)}, nil, "wrong rejection: got not_found"},

		{"a conflict with a change that is in no feed", []history.Feed{feed("a", resetEvent(6, `{"set":{"x":2}}`))},
			calls{since(5, refused(put, 3, 2, 4, history.Conflict, 6))}, nil, ""},
		{"a conflict with no change, in a tree that a feed began with", []history.Feed{feed("a", resetEvent(6, `{"set":{"x":2}}`))},
			calls{since(6, refused(put, 3, 2, 4, history.Conflict, 6))}, nil, "wrong rejection: got conflict"},

		{"two writes of one revision", reported(changeEvent(5, 1)), calls{inserted, acked(put, 2, 0, 3, 5)}, nil, "two writes were acknowledged with this revision"},
		{"an outcome with the revision of another write", reported(changeEvent(5, 1)), calls{unknown(put, 1, 0), inserted, lookupOf(1, acked(put, 3, 4, 5, 5))}, nil,
			"two writes were acknowledged with this revision"},
		{"an outcome with a revision from before the write was sent", reported(changeEvent(5, 1)), calls{missed(2, 0, 1, 5), unknown(put, 1, 2), lookupOf(1, acked(put, 3, 4, 5, 5))}, nil,
			"want more than 5, which was returned before it was invoked"},
		{"two feeds that agree", append(reported(changeEvent(5, 1)), feed("b", begun, changeEvent(5, 1))), calls{inserted}, nil, ""},
		{"a fork", append(reported(changeEvent(5, 1)), feed("b", begun, changeEvent(5, 2))), calls{inserted}, nil, "fork: the changes of revision 5"},
		{"a feed that leaves out a change", append(reported(changeEvent(5, 1), changeEvent(6, 0)), feed("b", begun, changeEvent(6, 0))),
			calls{inserted, acked(remove, 2, 2, 3, 6)}, nil, "feed of b went from revision 4 to 6 without a reset"},
		{"a feed that repeats itself", reported(changeEvent(5, 1), changeEvent(5, 1)), calls{inserted}, nil, "feed of a went from revision 5 to 5"},
		{"a feed that goes back", reported(changeEvent(5, 1), resetEvent(4, `{"set":{}}`)), calls{inserted}, nil, "went back from revision 5 to 4"},
		{"a feed that restarts with a tree that another feed confirms", append(reported(changeEvent(5, 1)), feed("b", resetEvent(5, `{"set":{"x":1}}`))), calls{inserted}, nil, ""},
		{"two feeds that begin with different trees", append(reported(), feed("b", resetEvent(4, `{"set":{"x":7}}`))), nil, nil, "fork: two change feeds start at revision 4"},
		{"a fork after a long common part", []history.Feed{
			feed("a", resetEvent(4, `{"a":"`+strings.Repeat("x", 400)+`","set":{"x":1}}`)),
			feed("b", resetEvent(4, `{"a":"`+strings.Repeat("x", 400)+`","set":{"x":2}}`)),
		}, nil, nil, "sent 2 at set/x, another sent 1"},
		{"a fork in a long value", append(reported(), feed("b", resetEvent(4, `{"set":{"x":"`+strings.Repeat("x", 400)+`"}}`))),
			nil, nil, "sent a value of 402 bytes at set/x, another sent nothing"},
		{"two feeds that start with different JSON of one tree", append(reported(), feed("b", resetEvent(4, ` {"set": {}}`))), nil, nil, ""},
		{"a feed that restarts with an invalid tree", reported(resetEvent(7, `{"set"`)), nil, nil, "revision 7: change feed sent an invalid tree"},
		{"a feed that reports a child of a number", reported(changeEvent(5, 1), history.News{Node: "a", Revision: 6, Changes: []history.Change{{Path: "set.x.y", New: json.RawMessage("2")}}}),
			calls{inserted}, nil, "the change feed reports set/x/y is 2, but no"},
		{"a feed that restarts with another tree", append(reported(changeEvent(5, 1)), feed("b", resetEvent(5, `{"set":{}}`))), calls{inserted}, nil, "restarted with a tree that differs"},

		{"a final tree that differs from the feed", reported(changeEvent(5, 1)), calls{inserted}, root(5, `{"set":{}}`), "the final tree of node a differs"},
		{"a final revision that no feed reached", reported(changeEvent(5, 1)), calls{inserted}, root(6, `{}`), "undecided: cannot check the final state: no change feed reached revision 6"},
		{"an expiry after the final dump", reported(changeEvent(5, 1), because("lease", changeEvent(6, 0))), calls{leased}, root(5, `{"set":{"x":1}}`), ""},
		{"a wrong final dump before an expiry", reported(changeEvent(5, 1), because("lease", changeEvent(6, 0))), calls{leased}, root(5, `{"set":{}}`), "the final tree of node a differs"},
		{"a gap that is filled by another feed", append(reported(resetEvent(6, `{"set":{}}`)), feed("b", begun, changeEvent(5, 1), changeEvent(6, 0))),
			calls{inserted, acked(remove, 2, 2, 3, 6)}, nil, ""},
		{"a gap in all feeds", reported(resetEvent(6, `{"set":{}}`), changeEvent(7, 3)), calls{inserted, acked(insert, 3, 4, 5, 7)}, nil, "undecided: cannot replay the history: 2 of 3 revisions"},
		{"no feed at all", nil, calls{inserted}, root(5, `{}`), "undecided"},
	} {
		t.Run(test.name, func(t *testing.T) {
			findings := checker.Witness(test.feeds, test.calls, test.end)
			if test.want == "" && len(findings) == 0 {
				return
			}
			if len(findings) == 0 || test.want == "" {
				t.Fatalf("findings %v, want %q", findings, test.want)
			}
			text := findings[0].String()
			if findings[0].Undecided {
				text = "undecided: " + findings[0].Text
			}
			if !strings.Contains(text, test.want) {
				t.Errorf("got %s\nwant %q", text, test.want)
			}
		})
	}
}

func TestWitnessListsNeighboringWrites(t *testing.T) {
	feeds := []history.Feed{feed("a", resetEvent(4, `{}`), changeEvent(5, 1), changeEvent(6, 2), changeEvent(7, 9), changeEvent(8, 4))}
	var calls []history.Call
	for i := range 4 {
		calls = append(calls, acked(history.Put, int64(i+1), 2*i, 2*i+1, uint64(5+i)))
	}
	findings := checker.Witness(feeds, calls, nil)
	expect(t, findings, "witness", 1)
	if finding := findings[0]; len(finding.Calls) != 5 || finding.Place() != 4 {
		t.Errorf("want the four writes, and last the one of revision 7: %v", finding)
	}
}

func TestWitnessUsesResolvedOutcomes(t *testing.T) {
	feeds := []history.Feed{feed("a", resetEvent(4, `{}`), changeEvent(5, 1))}
	asked := acked(history.Outcome, 2, 2, 3, 5)
	asked.Of = 1
	given := refused(history.Outcome, 2, 2, 3, history.GivenUp, 0)
	given.Of = 1
	lost := unknown(history.Put, 1, 0)
	expect(t, checker.Witness(feeds, []history.Call{lost, asked}, nil), "witness", 0)
	expect(t, checker.Witness(feeds, []history.Call{lost, given}, nil), "witness", 1)
}

func TestWitnessPrefersWriteWithKnownEffect(t *testing.T) {
	// The lock's creation revision is unknown, so the effect of a fenced write is unknown too.
	begun := resetEvent(4, `{"locks":{"l":1},"set":{"x":1}}`)
	held := unknown(history.Put, 2, 0)
	held.Held, held.Token = "locks/l", 3
	plain := unknown(history.Put, 3, 1)
	feeds := []history.Feed{feed("a", begun, changeEvent(5, 3), changeEvent(6, 2))}
	expect(t, checker.Witness(feeds, []history.Call{held, plain}, nil), "witness", 0)
	feeds = []history.Feed{feed("a", begun, changeEvent(5, 3), changeEvent(6, 2), changeEvent(7, 3))}
	expect(t, checker.Witness(feeds, []history.Call{held, plain}, nil), "witness", 1)
}
