package main

import (
	"bufio"
	"fmt"
	"os"
	"time"
)

// printClocks is the whole program. On request it prints its clocks, or how long its timers take on
// them.
func printClocks() {
	start := time.Now()
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		switch now := time.Now(); orders.Text() {
		case "look":
			fmt.Println(now.UnixNano(), int64(-time.Until(start)))
		case "wait":
			fmt.Println(int64(shortest()))
		}
	}
	os.Exit(0)
}

// shortest returns the shortest of a 100 ms timer, two ticks of a ticker, and two ticks of a ticker
// after Reset.
func shortest() time.Duration {
	const turn = 50 * time.Millisecond
	start := time.Now()
	<-time.NewTimer(2 * turn).C
	least := time.Since(start)
	start = time.Now()
	ticker := time.NewTicker(turn)
	defer ticker.Stop()
	<-ticker.C
	<-ticker.C
	least = min(least, time.Since(start))
	start = time.Now()
	ticker.Reset(turn)
	<-ticker.C
	<-ticker.C
	return min(least, time.Since(start))
}
