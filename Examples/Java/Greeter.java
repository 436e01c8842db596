import io.temporal.activity.ActivityInterface;
import io.temporal.activity.ActivityOptions;
import io.temporal.client.WorkflowClient;
import io.temporal.serviceclient.WorkflowServiceStubs;
import io.temporal.serviceclient.WorkflowServiceStubsOptions;
import io.temporal.worker.WorkerFactory;
import io.temporal.workflow.Workflow;
import io.temporal.workflow.WorkflowInterface;
import io.temporal.workflow.WorkflowMethod;
import java.time.Duration;

/** A worker with one workflow and one activity. */
public class Greeter {
    @ActivityInterface
    public interface Activities {
        String compose(String name);
    }

    @WorkflowInterface
    public interface Greet {
        @WorkflowMethod
        String run(String name);
    }

    public static class GreetActivities implements Activities {
        public String compose(String name) {
            return "Hello from Java, " + name + "!";
        }
    }

    public static class GreetWorkflow implements Greet {
        public String run(String name) {
            var options = ActivityOptions.newBuilder().setStartToCloseTimeout(Duration.ofSeconds(10)).build();
            return Workflow.newActivityStub(Activities.class, options).compose(name);
        }
    }

    public static void main(String[] arguments) {
        var target = WorkflowServiceStubsOptions.newBuilder().setTarget("127.0.0.1:7233").build();
        var factory = WorkerFactory.newInstance(WorkflowClient.newInstance(WorkflowServiceStubs.newServiceStubs(target)));
        var worker = factory.newWorker("java");
        worker.registerWorkflowImplementationTypes(GreetWorkflow.class);
        worker.registerActivitiesImplementations(new GreetActivities());
        factory.start();
        System.out.println("The worker is running. Press Ctrl+C to stop it.");
    }
}
