//go:build !restate

// The workflow and its worker in Temporal's Go SDK.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

func Next(_ context.Context, n int) (int, error) { return n + 1, nil }

func Count(ctx workflow.Context, steps int) (n int, err error) {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: time.Minute})
	ctx = workflow.WithLocalActivityOptions(ctx, workflow.LocalActivityOptions{StartToCloseTimeout: time.Minute})
	for i := 0; i < steps && err == nil; i++ {
		if mode == "local" {
			err = workflow.ExecuteLocalActivity(ctx, Next, n).Get(ctx, &n)
		} else {
			err = workflow.ExecuteActivity(ctx, Next, n).Get(ctx, &n)
		}
	}
	return
}

func connect(address string, steps int) func(string) int {
	connection, tuned := client.ConnectionOptions{}, mode == "tuned" || mode == "local"
	if mode != "default" {
		connection.GrpcCompression = &client.GrpcCompressionNone{}
	}
	c := must(client.Dial(client.Options{HostPort: address, ConnectionOptions: connection, Logger: log.NewStructuredLogger(slog.New(quiet))}))
	// Each process has its own queue, so one that ends first leaves no task of another behind.
	queue, options := fmt.Sprint("steps-", os.Getpid()), worker.Options{}
	if tuned {
		options = worker.Options{MaxConcurrentWorkflowTaskPollers: 32, MaxConcurrentActivityTaskPollers: 32}
	}
	w := worker.New(c, queue, options)
	w.RegisterWorkflow(Count)
	w.RegisterActivity(Next)
	must(0, w.Start())
	return func(id string) (n int) {
		start := client.StartWorkflowOptions{ID: id, TaskQueue: queue, EnableEagerStart: tuned || mode == "eager"}
		must(0, must(c.ExecuteWorkflow(context.Background(), start, Count, steps)).Get(context.Background(), &n))
		return
	}
}
