// Package batches checks that the Go client applies each write exactly once, and reports its true outcome,
// while concurrent calls share requests whose responses are lost, cut short or delayed. Permissions come and go, so
// the attempts of a write can be admitted and refused in any order.
//
// Package cycles checks the history. An item that one call inserts or increments counts as a list, which has
// that call's number once for each time that the write was applied.
package batches
