// Waits for conditions and calls, with a deadline.

package main

import (
	"context"
	"log"
	"time"
)

// patience is long enough for a machine that is busy with other tests.
const patience = time.Minute

func eventually(what string, holds func() bool) {
	for start := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > patience {
			log.Fatalf("waited %v in vain for %s", patience, what)
		}
	}
}

func within(timeout time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return call(ctx)
}
