// Package fleet tests the cost of many watches that each filter one collection for their own records.
// The tests count the allocations of the whole process, so none of them runs in parallel.
package fleet
