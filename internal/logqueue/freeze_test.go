package logqueue

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// These secrets cannot be copied, and only their methods may read their fields.
type (
	textSecret     struct{ values map[string]string }
	jsonSecret     struct{ values map[string]string }
	appendedSecret struct{ values map[string]string }
	streamedSecret struct{ values map[string]string }
)

func (textSecret) MarshalText() ([]byte, error)  { return []byte("redacted"), nil }
func (*jsonSecret) MarshalJSON() ([]byte, error) { return json.Marshal("redacted") }

func (appendedSecret) AppendText(b []byte) ([]byte, error) { return append(b, "redacted"...), nil }

func (*streamedSecret) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.String("redacted"))
}

// namedSecret has another text for fmt than for slog.
type namedSecret struct{ textSecret }

func (s namedSecret) String() string { return s.values["password"] }

// Reading the fields of such a value would show what its method hides, and would not take its lock.
func TestValueThatMarshalsItselfIsReadOnlyByItsMethod(t *testing.T) {
	values := map[string]string{"password": "hunter2"}
	var out bytes.Buffer
	q := New(func(uint64) {})
	check := func(name string, log func(string, ...any), secrets ...any) {
		for _, secret := range secrets {
			out.Reset()
			log("line", "secret", secret)
			q.Flush()
			if got := out.String(); !strings.Contains(got, "redacted") || strings.Contains(got, "hunter2") {
				t.Errorf("%s, %T: %s", name, secret, got)
			}
		}
	}
	secrets := []any{textSecret{values}, &textSecret{values}, &jsonSecret{values}, appendedSecret{values}, &streamedSecret{values}}
	check("hclog", q.Logger(hclog.New(&hclog.LoggerOptions{Output: &out, JSONFormat: true})).Info, secrets...)
	secrets = append(secrets, namedSecret{textSecret{values}})
	check("slog with text", slog.New(q.Handler(slog.NewTextHandler(&out, nil))).Info, secrets...)
	check("slog with JSON", slog.New(q.Handler(slog.NewJSONHandler(&out, nil))).Info, secrets...)
}

// stackError prints its stack for %+v, as the errors of github.com/pkg/errors do.
type stackError struct{ text string }

func (e *stackError) Error() string { return e.text }

func (e *stackError) Format(out fmt.State, _ rune) {
	if fmt.Fprint(out, e.text); out.Flag('+') {
		fmt.Fprint(out, " at main.go:1")
	}
}

func TestErrorWithAStackIsLoggedAsWithoutAQueue(t *testing.T) {
	var out bytes.Buffer
	q := New(func(uint64) {})
	for _, handler := range []slog.Handler{slog.NewTextHandler(&out, nil), slog.NewJSONHandler(&out, nil)} {
		record := slog.Record{Message: "line"}
		record.Add("error", &stackError{"failed"})
		out.Reset()
		err := errors.Join(handler.Handle(t.Context(), record), q.Handler(handler).Handle(t.Context(), record))
		q.Flush()
		if want, got, _ := strings.Cut(strings.TrimSpace(out.String()), "\n"); err != nil || got != want {
			t.Errorf("error %v\ngot  %s\nwant %s", err, got, want)
		}
	}
}
