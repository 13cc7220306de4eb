// Package cycles checks list-append histories for strict serializability, as Elle does.
//
// Each element is appended to a key only once, so a read reveals which transactions wrote the list
// and in which order. The longest read of a key gives its version order, from which Adya's
// dependency edges follow. [Check] finds cycles with Tarjan's algorithm and reports the shortest
// one of each strongly connected component. It never reports a strictly serializable history. It
// does not check predicates, so it finds G2-item but not G2.
//
// A transaction with the outcome [Unknown] counts as committed once one of its elements is read, at
// any time after its call. Its own reads are ignored.
//
// A correct history of n transactions, c of them concurrent, takes about n*c steps. Finding the
// shortest cycle in an incorrect one can take quadratic time.
package cycles
