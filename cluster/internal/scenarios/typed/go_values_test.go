package typed

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// streamedPrice has the methods of encoding/json/v2, and also reads the fields that v0.11.0 stored instead.
type streamedPrice struct {
	Cents    int
	Currency string
}

func (p streamedPrice) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.String(fmt.Sprint(p.Cents, " ", p.Currency)))
}

func (p *streamedPrice) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() == '{' { // stored by v0.11.0
		type fields streamedPrice
		return jsonv2.UnmarshalDecode(d, (*fields)(p))
	}
	var text string
	err := jsonv2.UnmarshalDecode(d, &text)
	if err == nil {
		_, err = fmt.Sscan(text, &p.Cents, &p.Currency)
	}
	return err
}

// bridgedPrice is streamedPrice with the method that lets v0.11.0 read both forms during a deploy.
type bridgedPrice struct{ streamedPrice }

func (p *bridgedPrice) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, p) }

type appendedToken string

func (*appendedToken) AppendText(b []byte) ([]byte, error) { return append(b, "redacted"...), nil }

type invoice struct {
	Price streamedPrice  `json:"price,omitzero"`
	Token appendedToken  `json:"token,omitempty"`
	Note  string         `json:"note,omitempty,case:strict"`
	Lines []invoiceLine  `json:"lines,omitempty"`
	Parts []invoice      `json:"parts,omitempty"`
	Data  map[string]any `json:"data,omitempty"`
	Raw   jsontext.Value `json:"raw,omitempty"`
}

type invoiceLine struct {
	Item string         `json:"item"`
	Rest jsontext.Value `json:",embed"`
}

func TestRedactedTokenIsNeitherStoredNorSent(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, price := c.Node("a"), streamedPrice{250, "EUR"}
		invoices := cluster.NewMap[invoice](node, tree.Path{"invoices"})
		scenarios.Must(invoices.Put(t.Context(), "a", invoice{Price: price, Token: "secret"}))
		expectText(t, node, invoices.Path(), `{"a":{"price":"250 EUR","token":"redacted"}}`)
		page := scenarios.Must(invoices.Find(cluster.Search{Where: tree.Field("price").Equals(price)}))
		if len(page.Entries) != 1 || page.Entries[0].Value.Price != price {
			t.Errorf("found %+v", page.Entries)
		}
	})
}

func TestUpdateKeepsWhatTagOptionsAndLinksHold(t *testing.T) {
	const link = `{"_":"$ref","path":"config.apikey"}`
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		ref := cluster.NewMap[invoice](node, tree.Path{"invoices"}).Ref("a")
		for _, test := range []struct {
			stored string
			change func(*invoice)
			want   string // empty for ErrInvalid
		}{
			{`{"NOTE":"other","note":"a"}`, func(i *invoice) { i.Note = "b" }, `{"NOTE":"other","note":"b"}`},
			{`{"NOTE":"other"}`, func(i *invoice) { i.Note = "b" }, `{"NOTE":"other","note":"b"}`},
			{`{"NOTE":"other","note":"a"}`, func(i *invoice) { i.Note = "" }, `{"NOTE":"other"}`},
			{`{"lines":[{"item":"a","tax":1.0}]}`, func(i *invoice) { i.Lines[0].Item = "b" }, `{"lines":[{"item":"b","tax":1.0}]}`},
			{`{"data":{"l":LINK},"raw":{"l":LINK}}`, func(i *invoice) { i.Data["n"] = 1 }, `{"data":{"l":LINK,"n":1},"raw":{"l":LINK}}`},
			{`{"raw":{"l":LINK}}`, func(i *invoice) { i.Raw = append([]byte(`{"n":1,`), i.Raw[1:]...) }, `{"raw":{"l":LINK,"n":1}}`},
			{`{"lines":[{"item":"a","l":LINK}]}`, func(i *invoice) { i.Note = "b" }, `{"lines":[{"item":"a","l":LINK}],"note":"b"}`},
			{`{"parts":[{"NOTE":"other","note":"a"}]}`, func(i *invoice) { i.Parts[0].Note = "b" }, ``},
			{`{"parts":[{"NOTE":"other"}]}`, func(i *invoice) { i.Parts[0].Note = "b" }, ``},
			{`{"parts":[{"data":{"NOTE":1},"note":"a"}]}`, func(i *invoice) { i.Parts[0].Note = "b" }, `{"parts":[{"data":{"NOTE":1},"note":"b"}]}`},
			{`{}`, func(i *invoice) { i.Raw = jsontext.Value(link) }, ``},
			{`{"data":{}}`, func(i *invoice) { i.Data["l"] = map[string]any{"_": "$ref", "path": "config.apikey"} }, ``},
		} {
			stored, want := strings.ReplaceAll(test.stored, "LINK", link), strings.ReplaceAll(test.want, "LINK", link)
			storeText(t, node, ref.Path(), stored)
			_, err := ref.Update(ctx, func(i invoice) (invoice, error) {
				test.change(&i)
				return i, nil
			})
			if (err != nil) != (want == "") || err != nil && !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("Update of %s: %v", stored, err)
			}
			if want == "" {
				want = stored
			}
			expectText(t, node, ref.Path(), want)
		}
		_, err := node.Put(ctx, ref.Path(), json.RawMessage(link))
		if !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("Put of a raw link: %v", err)
		}
	})
}

// ticket has the usual MarshalJSON method, and a link.
type ticket struct {
	Title string     `json:"title"`
	Owner tree.Value `json:"owner"`
}

func (k ticket) MarshalJSON() ([]byte, error) {
	type fields ticket
	return json.Marshal(fields(k))
}

func TestRecordWithMarshalMethodKeepsItsLink(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		ref := cluster.NewRef[ticket](node, tree.Path{"ticket"})
		scenarios.Must(ref.Put(t.Context(), ticket{"a", tree.LinkValue(tree.Path{"anna"})}))
		scenarios.Must(ref.Update(t.Context(), func(k ticket) (ticket, error) {
			k.Title = "b"
			return k, nil
		}))
		expectText(t, node, ref.Path(), `{"owner":{"_":"$ref","path":"anna"},"title":"b"}`)
	})
}

// This is the changelog's migration for types whose methods v0.11.0 did not call.
func TestMigrationOfValuesStoredWithoutTheirMethods(t *testing.T) {
	const old = `{"Cents":250,"Currency":"EUR"}`
	price := streamedPrice{250, "EUR"}
	for _, form := range []string{old, `"250 EUR"`} {
		var bridged bridgedPrice
		err := bridged.UnmarshalJSON([]byte(form)) // as v0.11.0 calls it
		if err != nil || bridged.streamedPrice != price {
			t.Errorf("the bridge reads %s as %v, %v", form, bridged, err)
		}
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		invoices := cluster.NewMap[invoice](node, tree.Path{"invoices"})
		storeText(t, node, invoices.Path(), `{"new":{"price":"1 USD"},"old":{"other":1,"price":`+old+`,"token":"secret"}}`)
		before := scenarios.Must(invoices.Get("old"))
		if before.Value.Price != price {
			t.Errorf("before the migration, the price is %v", before.Value.Price)
		}
		for _, changed := range []int{1, 0} {
			result, err := invoices.Migrate(t.Context(), func(i invoice) (invoice, error) { return i, nil })
			if err != nil || result.Changed != changed || len(result.UnreadableKeys) > 0 {
				t.Errorf("Migrate gives %+v, %v; want %d changes", result, err, changed)
			}
			expectText(t, node, invoices.Path(), `{"new":{"price":"1 USD"},"old":{"other":1,"price":"250 EUR","token":"redacted"}}`)
		}
	})
}

// This is the changelog's migration for fields with the option "embed".
func TestMigrationOfEmbeddedFieldsFromTheirOldKeys(t *testing.T) {
	type address struct {
		City string `json:"city"`
	}
	type contact struct {
		Home  address        `json:",embed"`
		Extra jsontext.Value `json:",embed"`
	}
	type record = map[string]tree.Value
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node("a"), tree.Path{"contacts"}
		storeText(t, node, path, `{"new":{"city":"Rome","fax":2},"old":{"Extra":{"fax":1,"other":2},"Home":{"city":"Oslo"},"other":1},"sparse":{"Extra":null,"Home":{"city":""}}}`)
		_, err := cluster.NewRef[contact](node, path.Child("old")).Get()
		if !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("before the migration, Get gives %v", err)
		}
		_, err = cluster.NewMap[contact](node, path).Find(cluster.Search{Where: tree.Field("Home.city").Equals("Oslo")})
		if !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a search that was written for the old form gives %v", err)
		}
		for _, changed := range []int{2, 0} {
			result, err := cluster.NewMap[record](node, path).Migrate(t.Context(), func(r record) (record, error) {
				for _, name := range []string{"Home", "Extra"} {
					old := r[name]
					delete(r, name)
					for key, value := range old.Members() {
						if _, taken := r[key]; !taken {
							r[key] = value
						}
					}
				}
				return r, nil
			})
			if err != nil || result.Changed != changed || len(result.UnreadableKeys) > 0 {
				t.Errorf("Migrate gives %+v, %v; want %d changes", result, err, changed)
			}
			expectText(t, node, path, `{"new":{"city":"Rome","fax":2},"old":{"city":"Oslo","fax":1,"other":1},"sparse":{"city":""}}`)
		}
		got, err := cluster.NewRef[contact](node, path.Child("old")).Get()
		if err != nil || got.Value.Home.City != "Oslo" || string(got.Value.Extra) != `{"fax":1,"other":1}` {
			t.Errorf("after the migration, Get gives %+v, %v", got.Value, err)
		}
	})
}
