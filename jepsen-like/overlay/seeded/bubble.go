package seeded

// The overlay replaces this file with real versions of bubble and collect.
func bubble(uint64) error { return ErrNotBuilt }

func collect() {}
