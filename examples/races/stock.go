// A shop with the last piece of each item, and two accounts. README.md lists the bugs.
package main

import (
	"bufio"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"sync"
)

var (
	bug      = os.Args[1]
	stock    sync.Mutex
	isSold   [1 << 16]bool
	accounts [2]sync.Mutex
	balances [2]int
)

func reserve(item int) bool {
	switch bug {
	case "unlocked":
		if isSold[item] {
			return false
		}
		isSold[item] = true
		return true
	case "two-halves", "logged":
		stock.Lock()
		wasSold := isSold[item]
		stock.Unlock()
		if wasSold {
			return false
		}
		if bug == "logged" {
			log.Print("the item is in stock")
		}
		stock.Lock()
		isSold[item] = true
		stock.Unlock()
		return true
	}
	stock.Lock()
	defer stock.Unlock()
	wasSold := isSold[item]
	isSold[item] = true
	return !wasSold
}

func transfer(from int) bool {
	first := 0
	if strings.HasPrefix(bug, "deadlock") {
		first = from
	}
	accounts[first].Lock()
	defer accounts[first].Unlock()
	if bug == "deadlock-logged" {
		log.Print("a transfer begins")
	}
	accounts[1-first].Lock()
	defer accounts[1-first].Unlock()
	balances[from]--
	balances[1-from]++
	return true
}

func serve(connection net.Conn) {
	actions := map[string]func(int) bool{"reserve": reserve, "transfer": transfer}
	for lines := bufio.NewScanner(connection); lines.Scan(); {
		action, number := "", 0
		fmt.Sscan(lines.Text(), &action, &number)
		fmt.Fprintln(connection, actions[action](number))
	}
}

func main() {
	listener, err := net.Listen("tcp", ":8080")
	for err == nil {
		var connection net.Conn
		if connection, err = listener.Accept(); err == nil {
			go serve(connection)
		}
	}
	log.Fatal(err)
}
