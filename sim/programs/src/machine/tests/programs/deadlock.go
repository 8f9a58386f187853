// Two goroutines take two locks in opposite orders. Others wait for harmless things.
package main

import (
	"sync"
	"syscall"
	"time"
)

var (
	accounts [2]sync.Mutex
	table    sync.RWMutex
)

func take(lock *sync.Mutex) {
	lock.Lock() // line of take
}

func transfer(from int) {
	take(&accounts[from])
	time.Sleep(time.Millisecond)
	take(&accounts[1-from]) // line of transfer
}

func audit() {
	table.RLock() // line of audit
}

func idle(work chan int) {
	<-work // line of idle
}

func main() {
	table.Lock()
	go transfer(0)
	go transfer(1)
	go audit()
	go idle(make(chan int))
	time.Sleep(10 * time.Millisecond)
	println("ready")
	syscall.Pause() // line of main
}
