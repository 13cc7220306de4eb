package service

import "net/http"

// Overload makes a handler of Admit find no free turn.
func Overload(h http.Handler) { takeAllTurns(h) }
