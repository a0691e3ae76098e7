// The race of account.c.
package account

import (
	"os"
	"sync"
	"testing"
)

var lock sync.Mutex
var balance = 100
var isFixed = os.Getenv("FIXED") != ""

func hasEnough() bool {
	lock.Lock()
	defer lock.Unlock()
	return balance >= 100
}

func take() {
	lock.Lock()
	defer lock.Unlock()
	if !isFixed || balance >= 100 {
		balance -= 100
	}
}

func TestNeverOverdrawn(t *testing.T) {
	var group sync.WaitGroup
	for i := 0; i < 2; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			if hasEnough() {
				take()
			}
		}()
	}
	group.Wait()
	if balance != 0 {
		t.Fatalf("the balance is %d", balance)
	}
}
