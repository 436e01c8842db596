package main

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// field is a length-delimited field of a protobuf message; all of them are short.
func field(number byte, content string) string {
	return string([]byte{number<<3 | 2, byte(len(content))}) + content
}

// poll asks for a workflow task of a queue. It tells whether there was one.
func poll(connection *grpc.ClientConn, queue string, timeout time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request := []byte(field(1, "default") + field(2, field(1, queue)) + field(3, "go"))
	response := []byte{}
	path := "/temporal.api.workflowservice.v1.WorkflowService/PollWorkflowTaskQueue"
	err := connection.Invoke(ctx, path, &request, &response)
	return len(response) > 0, err
}

// polls takes `full` tasks from the queue "full", and asks the queue "empty" `empty` times, with deadlines of 2 s, 50 polls at once. The
// connection must not be lost meanwhile.
func polls(address string, full, empty int) error {
	connection, err := grpc.Dial(address, grpc.WithInsecure(), grpc.WithDefaultCallOptions(grpc.ForceCodec(raw{})))
	if err != nil {
		return err
	}
	defer connection.Close()
	if _, err := poll(connection, "empty", 2*time.Second); isNoTimeout(err) {
		return err
	}
	lost := make(chan struct{})
	go func() {
		if connection.WaitForStateChange(context.Background(), connectivity.Ready) {
			close(lost)
		}
	}()
	err = calls(full+empty, 50, func(number int) error {
		if number%((full+empty)/empty) == 0 {
			_, err := poll(connection, "empty", 2*time.Second)
			if !isNoTimeout(err) {
				return nil
			}
			return err
		}
		found, err := poll(connection, "full", patience)
		if err == nil && !found {
			return fmt.Errorf("no task in a queue that has some")
		}
		return err
	}, isFailure)
	if err != nil {
		return err
	}
	select {
	case <-lost:
		return fmt.Errorf("the connection was lost")
	default:
		return nil
	}
}
