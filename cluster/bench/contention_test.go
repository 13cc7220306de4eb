package main

import "testing"

func TestContentionIsMeasuredForSystemsThatCoordinate(t *testing.T) {
	r := bench(t, "-systems", "gstate,etcd,dragonboat", "-experiments", "locks,hot key,delayed locks")
	for _, name := range []string{"lock handovers, 16 contenders", "increments of one key, 16 clients", "updates of one key, 16 clients", "at 2ms RTT, lock handovers, 16 contenders share of the slowest node"} {
		for system, want := range map[string]bool{"gstate": true, "etcd": true, "dragonboat": false} {
			if value := r.figure(name, system); (value > 0) != want {
				t.Errorf("%q is %v for %s", name, value, system)
			}
		}
	}
}

func TestFencingTokensMustRise(t *testing.T) {
	for _, test := range []struct {
		name         string
		acquisitions []Acquisition
		valid        bool
	}{
		{"rising, reported out of order", []Acquisition{{Token: 9, At: 3}, {Token: 4, At: 1}, {Token: 5, At: 2}}, true},
		{"falling", []Acquisition{{Token: 4, At: 2}, {Token: 5, At: 1}}, false},
		{"repeated", []Acquisition{{Token: 4, At: 1}, {Token: 4, At: 2}}, false},
	} {
		if err := checkTokens(test.acquisitions); (err == nil) != test.valid {
			t.Errorf("%s: got %v", test.name, err)
		}
	}
}

func TestCounterMustEqualTheIncrements(t *testing.T) {
	for counter, valid := range map[string]bool{"7": true, "6": false, "8": false, "": false} {
		if err := checkCounter(counter, 7); (err == nil) != valid {
			t.Errorf("counter %q: got %v", counter, err)
		}
	}
}
