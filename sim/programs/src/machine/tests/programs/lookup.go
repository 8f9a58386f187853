// Prints the addresses of a name.
package main

import (
	"fmt"
	"net"
	"strings"
)

func main() {
	addresses, err := net.LookupHost("api-2")
	if err != nil {
		panic(err)
	}
	fmt.Println(strings.Join(addresses, " "))
}
