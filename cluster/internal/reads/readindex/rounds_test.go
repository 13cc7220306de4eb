package readindex

import (
	"context"
	"testing"
	"testing/synctest"
)

// TestReadersShareTheRoundThatBeginsAfterThem checks that a reader never gets the result of a round
// that started before it.
func TestReadersShareTheRoundThatBeginsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan uint64)
		reads := &rounds{ask: func(context.Context) (uint64, error) { return <-answers, nil }}
		reads.start = func(f func(context.Context)) bool { go f(t.Context()); return true }
		read := func(want uint64) {
			if got, err := reads.await(t.Context()); got != want || err != nil {
				t.Errorf("the answer of round %d, %v, want that of round %d", got, err, want)
			}
		}
		go read(1)
		synctest.Wait()
		for range 100 {
			go read(2)
		}
		synctest.Wait()
		answers <- 1
		answers <- 2
		synctest.Wait()
	})
}
