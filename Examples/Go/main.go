// A worker with one workflow and one activity.
package main

import (
	"context"
	"log"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

func Compose(_ context.Context, name string) (string, error) {
	return "Hello from Go, " + name + "!", nil
}

func Greet(ctx workflow.Context, name string) (string, error) {
	ctx = workflow.WithStartToCloseTimeout(ctx, 10*time.Second)
	var greeting string
	err := workflow.ExecuteActivity(ctx, Compose, name).Get(ctx, &greeting)
	return greeting, err
}

func main() {
	cluster, err := client.Dial(client.Options{HostPort: "127.0.0.1:7233"})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	greeter := worker.New(cluster, "go", worker.Options{})
	greeter.RegisterWorkflow(Greet)
	greeter.RegisterActivity(Compose)
	log.Print("The worker is running. Press Ctrl+C to stop it.")
	if err := greeter.Run(worker.InterruptCh()); err != nil {
		log.Fatal(err)
	}
}
