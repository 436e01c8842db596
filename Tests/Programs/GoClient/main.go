// Callers as Go programs have them. Prints "ok", or what went wrong.
//
//	GO111MODULE=off GOPATH=/usr/share/gocode go build -o client Tests/Programs/GoClient/*.go
//	client calls ADDRESS              against grpc-echo-server
//	client polls ADDRESS FULL EMPTY   against a node
//	client waits ADDRESS COUNT        against a node that has the running workflow "awaited"
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Messages are bytes.
type raw struct{}

func (raw) Marshal(value interface{}) ([]byte, error) { return *value.(*[]byte), nil }
func (raw) Unmarshal(data []byte, value interface{}) error {
	*value.(*[]byte) = append([]byte(nil), data...)
	return nil
}
func (raw) Name() string { return "proto" }

const patience = 2 * time.Minute

func call(connection *grpc.ClientConn, path string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request, response := []byte("request"), []byte{}
	return connection.Invoke(ctx, path, &request, &response)
}

func isFailure(err error) bool { return err != nil }

func isNoTimeout(err error) bool { return err != nil && status.Code(err) != codes.DeadlineExceeded }

// calls makes count calls, so many at once; `isWrong` looks at the outcome of each.
func calls(count, atOnce int, one func(number int) error, isWrong func(error) bool) error {
	numbers, wrong := make(chan int), make(chan error, atOnce)
	var callers sync.WaitGroup
	for caller := 0; caller < atOnce; caller++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for number := range numbers {
				if err := one(number); isWrong(err) {
					select {
					case wrong <- err:
					default:
					}
				}
			}
		}()
	}
	for number := 0; number < count; number++ {
		numbers <- number
	}
	close(numbers)
	callers.Wait()
	select {
	case err := <-wrong:
		return err
	default:
		return nil
	}
}

// echo makes all calls on one connection, beside an open stream that tells when the connection is cut.
func echo(address string) error {
	connection, err := grpc.Dial(address, grpc.WithInsecure(), grpc.WithDefaultCallOptions(grpc.ForceCodec(raw{})))
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	both := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	stream, err := connection.NewStream(ctx, both, "/echo.Echo/Stream", grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	exchange := func(after string) error {
		sent, received := []byte(after), []byte{}
		if err := stream.SendMsg(&sent); err != nil {
			return fmt.Errorf("the stream beside the calls broke after %s: %v", after, err)
		}
		if err := stream.RecvMsg(&received); err != nil {
			return fmt.Errorf("the stream beside the calls broke after %s: %v", after, err)
		}
		return nil
	}

	// Each answer makes the client send a PING, if none is under way.
	answered := func(int) error { return call(connection, "/echo.Echo/Unary", patience) }
	if err := calls(20000, 4, answered, isFailure); err != nil {
		return fmt.Errorf("calls: %v", err)
	}
	if err := exchange("calls with a PING for each answer"); err != nil {
		return err
	}
	hurried := func(number int) error {
		path := "/echo.Echo/Never"
		if number%2 == 0 {
			path = "/echo.Echo/Unary"
		}
		return call(connection, path, 1500*time.Microsecond)
	}
	if err := calls(20000, 30, hurried, isNoTimeout); err != nil {
		return fmt.Errorf("calls with deadlines of 1.5 ms: %v", err)
	}
	if err := exchange("deadlines of 1.5 ms"); err != nil {
		return err
	}
	// Polls, of which one in twenty finds nothing until its deadline.
	poll := func(number int) error {
		if number%20 == 0 {
			return call(connection, "/echo.Echo/Never", 100*time.Millisecond)
		}
		return call(connection, "/echo.Echo/Unary", patience)
	}
	if err := calls(10000, 50, poll, isNoTimeout); err != nil {
		return fmt.Errorf("polls: %v", err)
	}
	return exchange("polls")
}

func run(arguments []string) error {
	if arguments[0] == "calls" {
		return echo(arguments[1])
	}
	count, err := strconv.Atoi(arguments[2])
	if err != nil {
		return err
	}
	if arguments[0] == "waits" {
		return waits(arguments[1], count)
	}
	empty, err := strconv.Atoi(arguments[3])
	if err != nil {
		return err
	}
	return polls(arguments[1], count, empty)
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("ok")
}
