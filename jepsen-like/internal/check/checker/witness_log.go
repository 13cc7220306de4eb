package checker

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/model"
)

// log is the union of all change feeds.
type log struct {
	// changes holds the event of each revision that any feed reported.
	changes map[uint64]history.News
	// bases holds the whole trees that feeds started with, by revision.
	bases map[uint64]json.RawMessage
	// spans are the ranges that some feed covered without a gap.
	spans    []span
	findings []Finding
}

// restoreJump is more revisions than any run creates, and fewer than a restore skips.
const restoreJump = 1 << 30

// span is a range of revisions (first, last] that one feed covered without a gap.
type span struct{ first, last uint64 }

// merge merges the feeds and reports their contradictions.
func merge(feeds []history.Feed) log {
	l := log{changes: map[uint64]history.News{}, bases: map[uint64]json.RawMessage{}}
	for _, feed := range feeds {
		for i, news := range feed.News {
			if i > 0 && news.Revision < feed.News[i-1].Revision {
				l.contradict("events out of order: the change feed of %s went back from revision %d to %d", feed.Name, feed.News[i-1].Revision, news.Revision)
			}
			if news.Gap || i == 0 {
				l.begin(news)
				continue
			}
			l.follow(feed.Name, news)
		}
	}
	l.findSkipped(feeds)
	return l
}

// begin adds the whole tree with which a feed starts.
func (l *log) begin(news history.News) {
	if other, reported := l.bases[news.Revision]; reported && !equalJSON(other, news.Whole) {
		path, sent, otherSent := firstDifference(news.Whole, other)
		l.contradict("fork: two change feeds start at revision %d with different trees: node %s sent %s at %s, another sent %s",
			news.Revision, news.Node, sent, path, otherSent)
	}
	l.bases[news.Revision] = news.Whole
	l.spans = append(l.spans, span{news.Revision, news.Revision})
}

// follow adds a feed's next revision.
func (l *log) follow(feed string, news history.News) {
	now := &l.spans[len(l.spans)-1]
	if news.Revision <= now.last {
		l.contradict("events repeated or out of order: the change feed of %s went from revision %d to %d", feed, now.last, news.Revision)
		return
	}
	if news.Revision-now.last > restoreJump {
		l.contradict("the change feed of %s went from revision %d to %d across a restore; want a reset", feed, now.last, news.Revision)
		l.spans = append(l.spans, span{news.Revision, news.Revision})
		return
	}
	now.last = news.Revision
	other, reported := l.changes[news.Revision]
	if reported && !alike(other.Changes, news.Changes) {
		l.contradict("fork: the changes of revision %d are %s on node %s, but %s on node %s",
			news.Revision, compact(other.Changes), other.Node, compact(news.Changes), news.Node)
	}
	if !reported {
		l.changes[news.Revision] = news
	}
}

// alike reports whether two lists of changes are equivalent. Usually they are identical.
func alike(a, b []history.Change) bool {
	if reflect.DeepEqual(a, b) {
		return true
	}
	one, err := model.Told(a)
	other, errOther := model.Told(b)
	return err == nil && errOther == nil && reflect.DeepEqual(one, other)
}

// findSkipped reports revisions that one feed skipped without a reset and another feed reported.
func (l *log) findSkipped(feeds []history.Feed) {
	for _, feed := range feeds {
		for i, news := range feed.News {
			if i == 0 || news.Gap || news.Revision-feed.News[i-1].Revision > restoreJump {
				continue
			}
			for left := feed.News[i-1].Revision + 1; left < news.Revision; left++ {
				if other, reported := l.changes[left]; reported {
					l.contradict("skipped event: the change feed of %s went from revision %d to %d without a reset, but node %s reported changes at %d: %s",
						feed.Name, feed.News[i-1].Revision, news.Revision, other.Node, left, compact(other.Changes))
				}
			}
		}
	}
}

func (l *log) contradict(format string, args ...any) {
	l.findings = append(l.findings, Finding{Rule: "witness", Text: fmt.Sprintf(format, args...)})
}

// revisions returns the revisions that some feed covered, in order. It does not enumerate the gaps,
// because a restore skips about 2^50 revisions.
func (l *log) revisions() []uint64 {
	var all []uint64
	for _, s := range l.spans {
		all = append(all, s.first)
		for revision := s.first + 1; revision <= s.last; revision++ {
			all = append(all, revision)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// covered reports whether some feed covers the step to revision.
func (l *log) covered(revision uint64) bool {
	return slices.ContainsFunc(l.spans, func(s span) bool { return s.first < revision && revision <= s.last })
}
