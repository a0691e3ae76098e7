// Logs each step that one goroutine takes, with much garbage, while another enters a function that is held.
package main

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var steps atomic.Int64
var garbage []byte
var values sync.Map

// A leaf, whose arguments are in registers of both kinds. Nothing else points to the slice.
//
//go:noinline
func commit(numbers []int64, half float64) (int64, bool) {
	return steps.Load() - numbers[0], numbers[1] == 7 && half == 0.5
}

//go:noinline
func arguments() []int64 {
	numbers := make([]int64, 1<<17)
	numbers[0], numbers[1] = steps.Load(), 7
	return numbers
}

func main() {
	go func() {
		for range time.Tick(50 * time.Millisecond) {
			garbage = make([]byte, 1<<20)
			steps.Add(1)
		}
	}()
	go func() {
		for range time.Tick(330 * time.Millisecond) {
			if passed, isIntact := commit(arguments(), 0.5); !isIntact {
				panic("the arguments have changed")
			} else if passed > 0 {
				fmt.Println("overtaken by", passed)
			}
		}
	}()
	http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key, value, isWrite := strings.Cut(r.URL.Path, "="); isWrite {
			values.Store(key, value)
		} else if value, ok := values.Load(key); ok {
			fmt.Fprint(w, value)
		} else {
			w.WriteHeader(404)
		}
	}))
}
