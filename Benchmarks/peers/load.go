// The load loop of the Go workers. It is built with either temporal.go or restate.go, so that each needs only its own SDK.
// sdk_workers.py describes the arguments and the output.
package main

import (
	"fmt"
	"log/slog"
	"os"
	"sort"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const warmUpSeconds = 2

var mode = os.Args[1]
var quiet = slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})
var lastID atomic.Int64

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// load returns the sorted times of the workflows, in milliseconds.
func load(run func(id string) int, steps, atOnce, seconds int) (times []float64) {
	var lock sync.Mutex
	var callers sync.WaitGroup
	end := time.Now().Add(time.Duration(seconds) * time.Second)
	for range atOnce {
		callers.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				if result := run(fmt.Sprint("count-", os.Getpid(), "-", lastID.Add(1))); result != steps {
					panic(fmt.Sprintf("the result is %d, not %d", result, steps))
				}
				lock.Lock()
				times = append(times, time.Since(began).Seconds()*1000)
				lock.Unlock()
			}
		})
	}
	callers.Wait()
	sort.Float64s(times)
	return
}

func main() {
	steps, atOnce, seconds := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[5]))
	run := connect(os.Args[2], steps)
	load(run, steps, atOnce, min(warmUpSeconds, seconds))
	fmt.Println("begin")
	times := load(run, steps, atOnce, seconds)
	fmt.Println("end", len(times), times[len(times)/2], times[len(times)*99/100], times[len(times)-1])
}
