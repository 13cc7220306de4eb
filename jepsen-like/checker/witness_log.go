package checker

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
)

// log is what all feeds together have told.
type log struct {
	// changes are the news of each revision that any feed has told.
	changes map[uint64]history.News
	// bases are the whole trees that feeds began with, by revision.
	bases map[uint64]json.RawMessage
	// spans are the revisions that some feed has followed without a gap.
	spans    []span
	findings []Finding
}

// restoreJump is more revisions than any run makes, and fewer than a restore skips.
const restoreJump = 1 << 30

// span is what one feed has told without a gap: all after first, up to last.
type span struct{ first, last uint64 }

// merge merges the feeds. Where they contradict each other or themselves, there
// is a finding.
func merge(feeds []history.Feed) log {
	l := log{changes: map[uint64]history.News{}, bases: map[uint64]json.RawMessage{}}
	for _, feed := range feeds {
		for i, news := range feed.News {
			if i > 0 && news.Revision < feed.News[i-1].Revision {
				l.contradict("the feed of %s goes back from revision %d to %d", feed.Name, feed.News[i-1].Revision, news.Revision)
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

// begin adds the whole tree with which a feed begins.
func (l *log) begin(news history.News) {
	if other, told := l.bases[news.Revision]; told && !equalJSON(other, news.Whole) {
		l.contradict("fork: two feeds begin at revision %d with different trees, the one of node %s with %.300s, and another with %.300s",
			news.Revision, news.Node, news.Whole, other)
	}
	l.bases[news.Revision] = news.Whole
	l.spans = append(l.spans, span{news.Revision, news.Revision})
}

// follow adds what a feed tells of the next revision.
func (l *log) follow(feed string, news history.News) {
	now := &l.spans[len(l.spans)-1]
	if news.Revision <= now.last {
		l.contradict("the feed of %s goes from revision %d to %d", feed, now.last, news.Revision)
		return
	}
	if news.Revision-now.last > restoreJump {
		l.contradict("the feed of %s goes from revision %d to %d, across a restore, without a reset", feed, now.last, news.Revision)
		l.spans = append(l.spans, span{news.Revision, news.Revision})
		return
	}
	now.last = news.Revision
	other, told := l.changes[news.Revision]
	if told && !alike(other.Changes, news.Changes) {
		l.contradict("fork: revision %d is told as %s by node %s, and as %s by node %s",
			news.Revision, compact(other.Changes), other.Node, compact(news.Changes), news.Node)
	}
	if !told {
		l.changes[news.Revision] = news
	}
}

// alike reports whether two feeds tell the same changes. Most tell them in the same
// words.
func alike(a, b []history.Change) bool {
	if reflect.DeepEqual(a, b) {
		return true
	}
	one, err := model.Told(a)
	other, errOther := model.Told(b)
	return err == nil && errOther == nil && reflect.DeepEqual(one, other)
}

// findSkipped reports revisions that a feed has left out, without a word of it,
// though another one has told changes of them.
func (l *log) findSkipped(feeds []history.Feed) {
	for _, feed := range feeds {
		for i, news := range feed.News {
			if i == 0 || news.Gap || news.Revision-feed.News[i-1].Revision > restoreJump {
				continue
			}
			for left := feed.News[i-1].Revision + 1; left < news.Revision; left++ {
				if other, told := l.changes[left]; told {
					l.contradict("the feed of %s goes from revision %d to %d without a reset, node %s has told of %d: %s",
						feed.Name, feed.News[i-1].Revision, news.Revision, other.Node, left, compact(other.Changes))
				}
			}
		}
	}
}

func (l *log) contradict(format string, args ...any) {
	l.findings = append(l.findings, Finding{Rule: "witness", Text: fmt.Sprintf(format, args...)})
}

// revisions returns the revisions that some feed has followed, in order. It does not
// enumerate those between, because a restore skips about 2^50 of them.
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

// covered reports whether a feed has told what led to a revision.
func (l *log) covered(revision uint64) bool {
	return slices.ContainsFunc(l.spans, func(s span) bool { return s.first < revision && revision <= s.last })
}
