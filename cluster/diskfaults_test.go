package cluster_test

import (
	"strings"
	"testing"
)

const storeFailed = "the store failed and is not used again before a restart"

// diskFaults maps each disk fault to the texts that the node's error must contain.
var diskFaults = map[string][]string{
	"a disk that fills up":                   {"disk is full", "stores nothing until there is room"},
	"a full disk":                            {storeFailed, "no space left on device"},
	"a failed flush":                         {storeFailed, "input/output error"},
	"a disk that hangs":                      {"a write has not ended for 20s: the disk hangs"},
	"an entry that cannot be read":           {storeFailed + ": reading entry"},
	"a log that becomes unreadable":          {storeFailed, "raft.db cannot be read"},
	"a log that is removed while it is open": {"log was removed from its data folder"},
	"an entry with a flipped bit":            {"the checksum of entry", "keep the folder as it is, and this member off"},
	"a truncated log":                        {"raft.db", "keep the folder as it is, and this member off"},
	"a log that is missing":                  {"this member's log is gone"},
	"only damaged snapshots":                 {"corrupt encoding: snapshot"},
	"a damaged identity":                     {"corrupt encoding", "identity.json"},
}

// mustSay fails the test unless err contains every one of at least one text.
func mustSay(t *testing.T, err error, texts []string) {
	t.Helper()
	if len(texts) == 0 {
		t.Errorf("no text is expected of error %v: is the fault in diskFaults?", err)
	}
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("error is %v, want %q in it", err, text)
		}
	}
}
