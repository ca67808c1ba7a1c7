package ctrlc

// Applies returns false, because a process on Windows cannot end by a signal.
func Applies() bool { return false }

func raise() {}
