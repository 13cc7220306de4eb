package tree

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// formatted converts its fields to texts and numbers.
type formatted struct {
	Title   string
	Created time.Time
	Due     *time.Time `json:"-"`
	Opens   time.Time
	Seen    int64
	Count   int
	Serial  int
	Cents   int
	Size    int
	Wait    time.Duration
	Price   cmpAmount
	Meta    struct{ At time.Time }
	Kept    time.Time
	updated time.Time
	lock    sync.Mutex
}

func (f *formatted) MarshalJSON() ([]byte, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	const weekday = "Mon, 02 Jan 2006"
	stored := map[string]any{
		"created": f.Created.Format(weekday), "american": f.Created.Format("01/02/2006"), "iso": f.Created.Format(time.DateOnly),
		"rfc": f.Created.Format(time.RFC3339Nano), "sql": f.Created.Format(time.DateTime), "unix": f.Created.Unix(),
		"opens": f.Opens.Format("15:04"), "kitchen": f.Opens.Format(time.Kitchen), "modified": f.updated.Format(weekday),
		"seen": time.Unix(f.Seen, 0).UTC().Format(weekday), "seenISO": time.Unix(f.Seen, 0).UTC().Format(time.DateOnly),
		"count": strconv.Itoa(f.Count), "serial": fmt.Sprintf("INV-%06d", f.Serial), "total": fmt.Sprintf("%.2f", float64(f.Cents)/100),
		"Size": f.Size, "sizeLabel": fmt.Sprint("size ", f.Size), "wait": f.Wait.String(), "price": fmt.Sprintf("$%.0f", f.Price.n),
		"meta": map[string]string{"at": f.Meta.At.Format(weekday)}, "title": strings.ToLower(f.Title),
		"Kept": f.Kept, "keptText": f.Kept.Format(weekday), "slug": f.Title + f.Kept.Format(weekday),
		"age": map[bool]string{false: "old", true: "new"}[f.Kept.Month() > 3],
	}
	if f.Due != nil {
		stored["deadline"] = f.Due.Format(weekday)
	}
	return json.Marshal(stored)
}

// streamed is like formatted, with the method of encoding/json/v2.
type streamed struct{ Created time.Time }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(e, map[string]string{"created": s.Created.Format(time.RFC1123)})
}

func TestFindRefusesTheOrderOfATextThatSortsUnlikeItsField(t *testing.T) {
	record := func(n int) *formatted {
		at := time.Date(2026, 1, n, n, 0, 0, 0, time.UTC)
		return &formatted{Title: strconv.Itoa(n), Created: at, Due: &at, Opens: at, Seen: at.Unix(), Serial: n, Size: n, Kept: at}
	}
	v, err := ValueOf(map[string]*formatted{"c": record(1), "a": record(2), "b": record(3)})
	must(t, err)
	tr := treeOf(t, `{"hooks":`+v.String()+`}`)
	for want, fields := range map[string][]string{
		"invalid": {"created", "american", "kitchen", "modified", "deadline", "seen", "count", "total", "wait", "price", "meta.at", "keptText"},
		"cab":     {"iso", "rfc", "sql", "unix", "opens", "seenISO", "serial", "Size", "sizeLabel", "title", "Kept", "slug"},
		"abc":     {"age"},
	} {
		for _, field := range fields {
			got := pagedKeys[formatted](t, tr, Search{OrderBy: field})
			if got != want {
				t.Errorf("order by %s: got %q, want %q", field, got, want)
			}
		}
	}
	created := Field("created")
	for name, test := range map[string]struct{ got, want string }{
		"an inequality":      {pagedKeys[formatted](t, tr, Search{Where: created.Above("Fri, 02 Jan 2026")}), "invalid"},
		"an equality":        {pagedKeys[formatted](t, tr, Search{Where: created.Equals("Fri, 02 Jan 2026")}), "a"},
		"a prefix":           {pagedKeys[formatted](t, tr, Search{Where: created.HasPrefix("Thu")}), "c"},
		"the newer method":   {pagedKeys[streamed](t, tr, Search{OrderBy: "created"}), "invalid"},
		"a struct inside it": {pagedKeys[holding[streamed]](t, tr, Search{OrderBy: "total.created"}), "invalid"},
	} {
		if test.got != test.want {
			t.Errorf("%s: got %q, want %q", name, test.got, test.want)
		}
	}
}

// period writes ISO dates from integers, and a Unix time as a text.
type period struct {
	Year      int
	Month     time.Month
	Week, Day int `json:"-"`
	Closed    time.Time
}

func (p period) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{
		"month": fmt.Sprintf("%04d-%02d", p.Year, p.Month), "day": fmt.Sprintf("%04d-%02d-%02d", p.Year, p.Month, p.Day),
		"week": fmt.Sprintf("%04d-W%02d", p.Year, p.Week), "closed": strconv.FormatInt(p.Closed.Unix(), 10),
	})
}

func TestFindSortsByAnISODateOrAUnixTimeInAText(t *testing.T) {
	record := func(n int) period {
		return period{2026, time.Month(n), n, n, time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC)}
	}
	v, err := ValueOf(map[string]period{"c": record(2), "a": record(9), "b": record(10)})
	must(t, err)
	tr := treeOf(t, `{"hooks":`+v.String()+`}`)
	for _, field := range []string{"month", "day", "week", "closed"} {
		got := pagedKeys[period](t, tr, Search{OrderBy: field})
		if got != "cab" {
			t.Errorf("order by %s: got %q, want cab", field, got)
		}
	}
}
