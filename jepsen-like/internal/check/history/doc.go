// Package history records the operations and faults of a run for the checkers.
//
// As in Jepsen, an operation has two events: an Invoke before the request is sent, and an OK, Fail
// or Info after the response or a timeout. Events are recorded in real-time order, so "completed
// before the other was invoked" is a comparison of indexes. [Calls] pairs the events. Faults belong
// to the process [Nemesis], and status samples and watch events to [Onlooker].
//
// Each operation has a unique number, which a write stores as the item's value. A read therefore
// identifies the write that it sees, even a rejected one.
//
// A [Recorder] keeps the history in memory, at about 500 bytes per event, and writes it as one JSON
// object per line. [WriteEDN] converts it for Knossos and Elle.
package history
