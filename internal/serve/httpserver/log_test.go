package httpserver

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestFailingAcceptLogsFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := ServerLog(hclog.New(&hclog.LoggerOptions{Output: &out}))
		for range 3600 {
			log.Print("http: Accept error: accept tcp: too many open files; retrying in 1s")
			time.Sleep(time.Second)
		}
		if lines := strings.Count(out.String(), "\n"); lines != 4 {
			t.Errorf("%d lines in an hour, want 4", lines)
		}
	})
}
