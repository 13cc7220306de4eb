package main

import (
	"runtime"
	"testing"
)

func TestWorkloadsAreMeasured(t *testing.T) {
	r := bench(t, "-systems", "gstate,etcd", "-experiments", "overwrites,ttl,api,nested records", "-items", "300", "-time", "100ms")
	names := []string{
		"overwrite a leaf", "overwrite a flat record", "overwrite a nested record",
		"overwrite without a TTL", "overwrite with a cheap TTL", "overwrite with an exact TTL",
		"create without a TTL", "create with a cheap TTL", "create with an exact TTL",
		"API writes", "API linearizable reads", "nested records written", "nested records, resident",
	}
	if runtime.GOOS == "linux" {
		names = append(names, "overwrite a flat record CPU")
	}
	for _, name := range names {
		for _, system := range r.Systems {
			if value := r.figure(name, system); value <= 0 {
				t.Errorf("%q is %v for %s", name, value, system)
			}
		}
	}
}

func TestWorkloadWritesConsecutiveVersionsOfItsKeys(t *testing.T) {
	const operations = 1000
	for keys, want := range map[int]int{0: operations, 1: 1, 60: 60} {
		versions := make(map[string]int)
		for n := range operations {
			key, version := WorkloadSpec{Keys: keys}.item(n)
			if last, exists := versions[key]; exists && version != last+1 {
				t.Fatalf("Keys = %d: version %d of %q follows %d", keys, version, key, last)
			}
			versions[key] = version
		}
		if len(versions) != want {
			t.Errorf("Keys = %d: used %d keys, want %d", keys, len(versions), want)
		}
	}
}
