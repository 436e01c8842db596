import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralMessages
import RaftoralTransport
import RaftoralWorkflow

extension Node {
    func startRuntimes() {
        for group in groups {
            guard let machine = group.machine as? WorkflowGroupMachine else { continue }
            runtimes[group.id] = WorkflowRuntime(
                node: id, incarnation: incarnation, runs: machine, registry: registry,
                executor: environment.executor, stepExecutor: environment.stepExecutor,
                clock: environment.workflowClock ?? environment.clock, random: SeededRandom(seed: random.next()),
                limits: limits.workflow
            ) { [weak self, id = group.id] command, completion in
                guard let self, let group = groups[id] else { return completion(.failed(.shuttingDown)) }
                proposeForRuntime(command, in: group, completion: completion)
            }
            runtimes[group.id]?.onMessage = { [weak self, weak group] run, reason in
                guard let run = group?.workflows?.run(run) else { return }
                self?.log(.warning, "a run does not advance", of: run, ["reason": "\(reason)"])
            }
            runtimes[group.id]?.onFull = { [weak self] in
                guard let self else { return }
                log(
                    .warning, "runs wait for a place to execute",
                    ["executing": "\(limits.workflow.executingRunCountMax)", "limit": "workflow.executingRunCountMax"])
            }
            runtimes[group.id]?.onMisuse = { [weak self, weak group] run, reason in
                guard let run = group?.workflows?.run(run) else { return }
                self?.log(.warning, "a call of a workflow did nothing", of: run, ["reason": "\(reason)"])
            }
        }
    }

    func registerServices() {
        RaftService(node: self).register(on: server)
        health.register(on: server)
        ReflectionService.register(on: server)
        if let membershipGroup = groups[.membership] {
            ClusterService(node: self, membershipGroup: membershipGroup).register(on: server)
        }
        if let group = groups[.firstWorkflows] {
            WorkflowService(node: self, group: group).register(on: server)
            VariableService(node: self, group: group).register(on: server)
            let service = TemporalService(node: self, group: group)
            service.register(on: server)
            service.registerRefusals(on: server)
            TemporalOperatorService(service: service).register(on: server)
        }
        server.setPolicies(policy(ofPath:))
    }
}
