package tree

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"uuid"
)

// shortID has no comparison method, and its text does not sort as its bytes do.
type shortID [6]byte

func (id shortID) AppendText(b []byte) ([]byte, error) {
	return base64.URLEncoding.AppendEncode(b, id[:]), nil
}

func (id *shortID) UnmarshalText(text []byte) error {
	decoded, err := base64.URLEncoding.AppendDecode(nil, text)
	copy(id[:], decoded)
	return err
}

type wideID struct{ high, low uint64 }

func (id wideID) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%x-%x", id.high, id.low), nil
}
func (id *wideID) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%x-%x", &id.high, &id.low)
	return err
}

func (id wideID) Compare(other wideID) int {
	return cmp.Or(cmp.Compare(id.high, other.high), cmp.Compare(id.low, other.low))
}

// signedID compares as Java does, and timeID begins with the bytes of the time.
type (
	signedID struct{ wideID }
	timeID   struct{ uuid.UUID }
)

func (id signedID) Compare(other signedID) int {
	return cmp.Or(cmp.Compare(int64(id.high), int64(other.high)), cmp.Compare(id.low, other.low))
}

func (id timeID) Compare(other timeID) int {
	return cmp.Or(bytes.Compare(id.UUID[6:8], other.UUID[6:8]), id.UUID.Compare(other.UUID))
}

// checkLiveOrder follows a list of entries with random IDs, and compares it and Find with a model.
func checkLiveOrder[V any](t *testing.T, random func(*rand.Rand) V, compare func(a, b V) int) {
	r, ids, tr := rand.New(rand.NewPCG(1, 1)), map[string]V{}, New()
	least := random(r)
	search := Search{Where: Field("total").AtLeast(least), OrderBy: "total", Descending: true}
	query, err := Internals.SearchQueryFor[holding[V]](Internals.ChildrenOf(hooksPath), search)
	must(t, err)
	result := query.Result(tr)
	for range 60 {
		key, edit := strconv.Itoa(r.IntN(10)), tr.Edit()
		ids[key] = random(r)
		v, err := ValueOf(holding[V]{Total: ids[key]})
		must(t, err)
		must(t, edit.Set(hooksPath.Child(key), v))
		result, tr = result.Next(tr, edit.Tree()), edit.Tree()
		var want []string
		for key, id := range ids {
			if compare(id, least) >= 0 {
				want = append(want, key)
			}
		}
		slices.SortFunc(want, func(a, b string) int { return compare(ids[b], ids[a]) })
		rows, _ := result.Value()
		live := ""
		for _, row := range rows.Elements() {
			key, _ := row.Get("key")
			live += key.Str()
		}
		found := pagedKeys[holding[V]](t, tr, search, indexFor[holding[V]](t, tr, "total"))
		if live != strings.Join(want, "") || found != live {
			t.Fatalf("%T: the list is %s, and Find gives %s, want %s", least, live, found, want)
		}
	}
}

func TestALiveListSortsByAnIdentifier(t *testing.T) {
	randomUUID := func(r *rand.Rand) (id uuid.UUID) {
		for i := range id {
			id[i] = byte(r.Uint32())
		}
		return id
	}
	type userID struct{ uuid.UUID }
	checkLiveOrder(t, randomUUID, uuid.UUID.Compare)
	checkLiveOrder(t, func(r *rand.Rand) *userID { return &userID{randomUUID(r)} }, func(a, b *userID) int { return a.Compare(b.UUID) })
	checkLiveOrder(t, func(r *rand.Rand) shortID { id := randomUUID(r); return shortID(id[:]) }, func(a, b shortID) int { return bytes.Compare(a[:], b[:]) })
	checkLiveOrder(t, func(r *rand.Rand) wideID { return wideID{r.Uint64N(40), r.Uint64()} }, wideID.Compare)
}

func TestALiveListRefusesAnIdentifierWithAnotherOrder(t *testing.T) {
	type entry struct {
		Signed signedID
		Time   timeID
	}
	for _, field := range []string{"Signed", "Time"} {
		_, err := Internals.SearchQueryFor[entry](Internals.ChildrenOf(hooksPath), Search{OrderBy: field})
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", field, err)
		}
	}
}

func TestAnIdentifierOfDigitsStaysAPlainEquality(t *testing.T) {
	var id shortID
	must(t, id.UnmarshalText([]byte("12345678")))
	checkResult(t, mustQueryFor[holding[shortID]](t, Field("total").Equals(id)), treeOf(t, `{"all":{"a":{"total":"12345678"},"b":{}}}`), `{"a":{"total":"12345678"}}`)
}
