package api

import (
	"encoding/json"
	"errors"
	"strings"
	"time"
)

// History is the response to GET /v1/history: one page of the changes of an item and its
// descendants.
type History struct {
	// Changes lists the changes, newest first. A page can be shorter than the requested
	// limit, so only Next marks the end.
	Changes []ItemChange `json:"changes"`
	// Next is the "before" parameter of the next page, which may be empty. Next is 0 if
	// this page reaches the end of the retained history, or the time in the parameter "since".
	Next uint64 `json:"next,omitempty"`
	// Oldest is the oldest revision that the responding node retains.
	Oldest uint64 `json:"oldest"`
	// ItemBytes is about what removing or overwriting the current item would add to the history. A change
	// of more than MaxChangeBytes ends the history of its paths. That is 0 if the node keeps none.
	ItemBytes      int64 `json:"item_bytes,omitempty"`
	MaxChangeBytes int64 `json:"max_change_bytes,omitempty"`
}

// ItemChange is what one revision did to an item and its descendants.
type ItemChange struct {
	Revision uint64 `json:"revision"`
	// Reasons lists the causes, as in [Event].
	Reasons []string `json:"reasons"`
	// Time is the leader's time of the change. Author is the authenticated caller, or else the node, or
	// "gstate:" and the cause of an automatic removal. A change that was made below feature level 4 has neither.
	Time   time.Time `json:"time,omitzero"`
	Author string    `json:"author,omitempty"`
	// Old and New are the item's whole value before and after the change. Old is nil if the
	// change created the item, and New if it deleted the item. Both are nil if Large is set.
	Old json.RawMessage `json:"old,omitempty"`
	New json.RawMessage `json:"new,omitempty"`
	// Large reports that the old or the new value has more than 16 KiB of JSON.
	Large bool `json:"large,omitempty"`
	// Changes lists the differences between the two values, as far as they fit in 64 KiB.
	// Omitted counts the others. Read the item at Revision and at the revision before it to see them.
	// An array whose elements have moved to other indexes is one difference.
	Changes []Change `json:"changes"`
	Omitted int      `json:"omitted,omitempty"`
	// Summaries describes omitted differences, as far as they fit in the same 64 KiB.
	Summaries []ChangeSummary `json:"summaries,omitempty"`
	// OmittedDeleted counts the items, including descendants, that are deleted by the omitted differences without a summary.
	OmittedDeleted int `json:"omitted_deleted,omitempty"`
	// OmittedEntries counts the same items without their descendants.
	OmittedEntries int `json:"omitted_entries,omitempty"`
}

// ChangeSummary is a [Change] whose values are too large to send.
type ChangeSummary struct {
	Path string `json:"path"`
	// OldItems and NewItems count the item and its descendants. They are 0 if it does not exist.
	OldItems int `json:"old_items"`
	NewItems int `json:"new_items"`
	// OldChildren and NewChildren count the item's direct children.
	OldChildren int `json:"old_children,omitempty"`
	NewChildren int `json:"new_children,omitempty"`
}

// Compaction is the response to POST /v1/history/compact.
type Compaction struct {
	// Oldest is the oldest revision that the responding node still retains.
	Oldest uint64 `json:"oldest"`
}

// Revert is the response to POST /v1/history/revert.
type Revert struct {
	// Revision is the tree's revision after the revert, or that which a dry run has compared.
	// Target is the revision that the item was reverted to.
	Revision uint64 `json:"revision"`
	Target   uint64 `json:"target"`
	// Changes, Omitted and Summaries are the differences that the revert makes, as in [ItemChange].
	Changes   []Change        `json:"changes"`
	Omitted   int             `json:"omitted,omitempty"`
	Summaries []ChangeSummary `json:"summaries,omitempty"`
	// OmittedDeleted and OmittedEntries are as in [ItemChange].
	OmittedDeleted int `json:"omitted_deleted,omitempty"`
	OmittedEntries int `json:"omitted_entries,omitempty"`
	// Skipped counts the items that are not brought back because they had a lease, an owner or on-leave operations.
	Skipped int `json:"skipped,omitempty"`
	// Temporary, which only a dry run sets, counts the items to which the parameter "temporary" applies.
	Temporary int `json:"temporary,omitempty"`
	// Persisted counts the leased items that become permanent again, and Leased those that stay temporary although
	// their paths existed at Target.
	Persisted int `json:"persisted,omitempty"`
	Leased    int `json:"leased,omitempty"`
	// Kept lists up to 100 of the recipes that have changed since Target and that the revert leaves alone.
	// KeptOmitted counts the others.
	Kept        []KeptRecipe `json:"kept,omitempty"`
	KeptOmitted int          `json:"kept_omitted,omitempty"`
	// Missing reports that the item exists at neither revision.
	Missing bool `json:"missing,omitempty"`
}

// TemporaryChoice says what happens to data with a TTL or another lifetime that cannot be carried over, as in a revert.
type TemporaryChoice string

// The choices. Without one, an operation that meets such data fails.
const (
	SkipTemporary TemporaryChoice = "skip" // leave the items out
	KeepTemporary TemporaryChoice = "keep" // make them permanent
)

// ParseTime parses a time as the HTTP API and the CLI do: RFC 3339, or a duration before now as
// [ParseDuration] accepts it.
func ParseTime(text string, now time.Time) (time.Time, error) {
	// The plus sign of a zone becomes a space in a URL, unless it is escaped.
	if at, err := time.Parse(time.RFC3339, strings.Replace(text, " ", "+", 1)); err == nil {
		return at, nil
	}
	if ago, err := ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	return time.Time{}, errors.New("want a time with a zone, such as 2026-12-26T14:00:00Z, or a duration ago, such as 10m")
}
