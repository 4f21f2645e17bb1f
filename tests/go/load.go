// Repeats calls in the background, and counts their outcomes.

package main

import (
	"context"
	"log"
	"sync"
	"sync/atomic"
	"time"
)

// pause between two calls of a worker leaves processor time to other tests.
const pause = 20 * time.Millisecond

type load struct {
	mayFail bool
	workers []*worker
	failed  atomic.Int64
	stopped atomic.Bool
	running sync.WaitGroup
}

type worker struct {
	name   string
	passed atomic.Int64
}

func (l *load) repeat(name string, call func(context.Context) error) {
	w := &worker{name: name}
	l.workers = append(l.workers, w)
	l.running.Go(func() {
		for ; !l.stopped.Load(); time.Sleep(pause) {
			if err := within(patience, call); err == nil {
				w.passed.Add(1)
			} else if l.mayFail {
				l.failed.Add(1)
			} else {
				log.Fatalf("%s failed without a fault: %v", name, err)
			}
		}
	})
}

// after makes a request of the test, and waits until the load has got over it.
func (l *load) after(format string, arguments ...any) {
	please(format, arguments...)
	l.waitForProgress()
}

// waitForProgress wants two calls of each worker, because the first may have begun earlier.
func (l *load) waitForProgress() {
	goals := map[*worker]int64{}
	for _, w := range l.workers {
		goals[w] = w.passed.Load() + 2
	}
	for w, goal := range goals {
		eventually("a "+w.name, func() bool { return w.passed.Load() >= goal })
	}
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.running.Wait()
	log.Printf("%d calls failed", l.failed.Load())
}
