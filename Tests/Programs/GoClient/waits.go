package main

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// sent counts the requests that have got a stream.
type sent struct{ sync.WaitGroup }

type countedKey struct{}

func (*sent) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*sent) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*sent) HandleConn(context.Context, stats.ConnStats)                       {}
func (s *sent) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if _, isRequest := event.(*stats.OutPayload); isRequest && ctx.Value(countedKey{}) != nil {
		s.Done()
	}
}

// waits opens `count` waits for a result on one connection and cancels them all at once. Then it opens as many again, and ends the
// workflow through the same connection.
func waits(address string, count int) error {
	requests := &sent{}
	connection, err := grpc.Dial(
		address, grpc.WithInsecure(), grpc.WithStatsHandler(requests), grpc.WithDefaultCallOptions(grpc.ForceCodec(raw{})))
	if err != nil {
		return err
	}
	defer connection.Close()
	invoke := func(ctx context.Context, method, rest string) error {
		request, response := []byte(field(1, "default")+field(2, field(1, "awaited"))+rest), []byte{}
		return connection.Invoke(ctx, "/temporal.api.workflowservice.v1.WorkflowService/"+method, &request, &response)
	}
	round := func(wanted codes.Code, end func(ctx context.Context, cancel func()) error) error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		outcomes := make(chan error, count)
		requests.Add(count)
		for number := 0; number < count; number++ {
			// wait_new_event, and only the close event.
			go func() {
				outcomes <- invoke(context.WithValue(ctx, countedKey{}, true), "GetWorkflowExecutionHistory", "\x28\x01\x30\x02")
			}()
		}
		requests.Wait()
		if err := invoke(ctx, "DescribeWorkflowExecution", ""); err != nil {
			return fmt.Errorf("a call beside the waits: %v", err)
		}
		if err := end(ctx, cancel); err != nil {
			return err
		}
		for number := 0; number < count; number++ {
			// A wait that reaches its 20 s gets an empty page.
			if err := <-outcomes; err != nil && status.Code(err) != wanted {
				return fmt.Errorf("a wait: %v", err)
			}
		}
		return nil
	}
	if err := round(codes.Canceled, func(_ context.Context, cancel func()) error { cancel(); return nil }); err != nil {
		return err
	}
	return round(codes.OK, func(ctx context.Context, _ func()) error { return invoke(ctx, "TerminateWorkflowExecution", "") })
}
