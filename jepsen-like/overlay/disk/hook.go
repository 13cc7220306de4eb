package disk

// hooked returns ErrNotBuilt. The overlay replaces this file.
func hooked() error { return ErrNotBuilt }
