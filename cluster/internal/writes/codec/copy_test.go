package codec

import (
	"errors"
	"net/url"
	"testing"
	"time"

	"example.com/gstate/tree"
)

func TestCopyRefusesToLoseContent(t *testing.T) {
	type date time.Time
	_, dateErr := Copy(struct{ Since date }{date(time.Unix(1e9, 0))})
	_, urlErr := Copy(struct{ Upstream url.URL }{url.URL{Host: "db", User: url.User("anna")}})
	if !errors.Is(dateErr, tree.ErrInvalid) || !errors.Is(urlErr, tree.ErrInvalid) {
		t.Errorf("the errors are %v and %v", dateErr, urlErr)
	}
}
