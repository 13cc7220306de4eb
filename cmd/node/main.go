package main

func main() { runMain() }
