package client

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// encode returns the same text as json.Marshal, which would scan and copy each value once for every
// MarshalJSON method around it.
func (t Transaction) encode() ([]byte, error) {
	var e transactionEncoder
	e.out.WriteByte('{')
	encodeList(&e, "if", t.If)
	encodeList(&e, "then", t.Then)
	encodeList(&e, "else", t.Else)
	e.out.WriteByte('}')
	return e.out.Bytes(), e.err
}

// transactionEncoder writes a transaction to out. It continues after an error, and keeps the first.
type transactionEncoder struct {
	out bytes.Buffer
	err error
	// names and text are reused for each clause and value.
	names []string
	text  bytes.Buffer
}

// encodeList writes a field of the transaction, unless list is nil.
func encodeList[T Condition | Op](e *transactionEncoder, name string, list []T) {
	if list == nil {
		return
	}
	e.key(name)
	e.out.WriteByte('[')
	for i, element := range list {
		if i > 0 {
			e.out.WriteByte(',')
		}
		e.clause(Op(element).clause)
	}
	e.out.WriteByte(']')
}

// key begins a field of an object. name must need no escaping.
func (e *transactionEncoder) key(name string) {
	if !bytes.HasSuffix(e.out.Bytes(), []byte("{")) {
		e.out.WriteByte(',')
	}
	e.out.WriteByte('"')
	e.out.WriteString(name)
	e.out.WriteString(`":`)
}

func (e *transactionEncoder) clause(c clause) {
	if c == nil {
		e.out.WriteString("null")
		return
	}
	e.names = slices.AppendSeq(e.names[:0], maps.Keys(c))
	slices.Sort(e.names)
	e.out.WriteByte('{')
	for _, name := range e.names {
		e.key(name)
		err := e.field(c[name])
		if e.err == nil {
			e.err = err
		}
	}
	e.out.WriteByte('}')
}

func (e *transactionEncoder) field(field any) error {
	switch field := field.(type) {
	case keys:
		return e.path(field)
	case value:
		_, raw := field.v.(json.RawMessage)
		if !raw { // raw text must be validated
			return e.value(field.v)
		}
	}
	return e.write(json.Marshal(field))
}

func (e *transactionEncoder) path(path keys) error {
	if len(path) == 0 || slices.ContainsFunc(path, mayNeedEscaping) {
		return e.write(path.MarshalJSON())
	}
	separator := `["`
	for _, key := range path {
		e.out.WriteString(separator)
		e.out.WriteString(key)
		separator = `","`
	}
	e.out.WriteString(`"]`)
	return tree.Path(path).Validate()
}

func mayNeedEscaping(key string) bool {
	return strings.ContainsFunc(key, func(r rune) bool {
		return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
	})
}

func (e *transactionEncoder) value(v any) error {
	converted, err := tree.ValueOf(v)
	if err != nil {
		return err
	}
	e.text.Reset()
	_, err = converted.WriteTo(&e.text)
	json.HTMLEscape(&e.out, e.text.Bytes())
	return err
}

func (e *transactionEncoder) write(text []byte, err error) error {
	e.out.Write(text)
	return err
}
