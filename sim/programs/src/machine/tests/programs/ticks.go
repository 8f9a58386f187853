// Keeps threads, timers, the collector, a file and a socket busy for ten seconds.
package main

import (
	"fmt"
	"math/rand"
	"net"
	"os"
	"time"
)

func main() {
	socket, _ := net.ListenPacket("udp", "127.0.0.1:7000")
	file, _ := os.Create("ticks")
	go func() {
		for {
			socket.WriteTo([]byte(fmt.Sprint(rand.Float64())), socket.LocalAddr())
			time.Sleep(100 * time.Millisecond)
		}
	}()
	for tick := 0; tick < 100; tick++ {
		buffer := make([]byte, 1<<18)
		count, _, _ := socket.ReadFrom(buffer)
		file.Write(buffer[:count])
		file.Sync()
		fmt.Printf("%s %p %d\n", buffer[:count], &buffer[0], time.Now().UnixNano())
	}
}
