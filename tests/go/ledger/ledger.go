// Package ledger is the part of a service that does not depend on its client. See src/soak/clients/service.rs.
package ledger

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"time"
)

// The arguments and the user of a service.
var (
	Address, Topic, path = os.Args[1], os.Args[2], os.Args[3]
	member               = Must(strconv.ParseInt(os.Args[4], 10, 64))
	Key, Secret          = os.Getenv("ACCESS_KEY"), os.Getenv("SECRET_KEY")
	file                 = Must(os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644))
)

// Check ends the service on an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must returns the value, or ends the service.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

func write(kind string, number int64) {
	Must(fmt.Fprintln(file, kind, Topic, number, 0, time.Now().UnixMilli()))
}

// Consumed notes a delivery.
func Consumed(body []byte) {
	number, err := strconv.ParseInt(string(body), 10, 64)
	if err != nil {
		number = -1
	}
	write("C", number)
}

// Produce sends numbers while there is no stop file. It never returns.
func Produce(send func(body []byte) error) {
	for ; ; time.Sleep(500 * time.Millisecond) {
		if _, err := os.Stat(path + ".stop"); err == nil {
			continue
		}
		number := time.Now().UnixMilli()*2 + member
		if err := send([]byte(strconv.FormatInt(number, 10))); err != nil {
			log.Print(err)
			write("F", number)
		} else {
			write("S", number)
		}
	}
}
