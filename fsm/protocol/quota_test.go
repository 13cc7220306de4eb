package protocol

import (
	"errors"
	"reflect"
	"testing"

	"example.com/gstate/tree"
)

func TestQuotaErrorRoundTrip(t *testing.T) {
	want := &QuotaError{Path: tree.Path{"a", "b"}, What: "items", Would: 4, Limit: 3}
	answer := Answer{Code: CodeQuota, Results: []tree.Value{want.value()}}
	answers, err := DecodeAnswers(AppendAnswers(nil, []Answer{answer}))
	if err != nil {
		t.Fatal(err)
	}
	got := answers[0].Explain(Transaction{})
	if rejected, ok := got.(*Error); !ok || !reflect.DeepEqual(rejected.Err, want) {
		t.Errorf("%v", got)
	}
}

// quotaOn returns the operation that sets the quota of a path or pattern.
func quotaOn(t *testing.T, text string, quota Quota) Operation {
	group, err := tree.Internals.ParseGroup(text)
	if err != nil {
		t.Fatal(err)
	}
	path, wildcards := group.Keys()
	return PathQuota{path, wildcards, quota}.Operation()
}

func TestMalformedWildcardsAreInvalid(t *testing.T) {
	for _, field := range []string{"0", "-1", "1", "3", "4", `"2"`, "2.5"} {
		o := Operation{Kind: OpQuota, Path: tree.Path{"t", "*"}, Value: parseValue(t, `{"items":1,"wildcards":`+field+"}")}
		if !errors.Is(o.Validate(), tree.ErrInvalid) {
			t.Errorf("wildcards %s: %v", field, o.Validate())
		}
	}
}

func TestAuditTellsAPatternFromALiteralKey(t *testing.T) {
	for text, quota := range map[string]Quota{"t.*": {}, `t."*"`: {Items: 1}, `"é".*`: {Items: 1}} {
		action := quotaOn(t, text, quota).impliedAction()
		if action.Arguments["path"] != text || (action.Name == ActionQuotaRemove) != (quota == Quota{}) || len(action.Arguments) != 1+int(quota.Items) {
			t.Errorf("%s: %+v", text, action)
		}
	}
}
