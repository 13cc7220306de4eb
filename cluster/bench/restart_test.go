package main

import "testing"

func TestCleanRestartFindsTheRecordsAgain(t *testing.T) {
	p := plan{options: Options{Items: 100}}
	for name, want := range map[string]int{"gstate": 12, "etcd": 12} {
		figures, err := p.measureOnce(t.Context(), launch, name, experiment{run: cleanRestart}, 0)
		if err != nil || len(figures) != want {
			t.Errorf("%s: got %v, %v; want %d figures", name, figures, err, want)
		}
	}
}
