// The shell commands that `vltava demo <story>` prints at its end, with which users can reproduce the scenario on a local cluster. The
// commands contain no comments, because interactive zsh treats # as an argument.

export interface ManualReproductionSteps {
  readonly purpose: string
  /** POSIX shell commands. They can assume a running local cluster with a topic named after the demo scenario. */
  readonly commands: readonly string[]
  readonly topicOptions?: string
}

/** A shell command that sets $pid to broker 3's pid. */
export const FIND_BROKER_PID_COMMAND = "pid=$(vltava cluster status | awk '$1==3 {print $3}')"

/** Starts a local cluster without preferred leader rebalancing, which would soon undo a manual election. */
const START_CLUSTER_COMMAND = 'vltava cluster up -d --set leader.imbalance.check.interval.seconds=0'

export function shellCommands(
  topic: string,
  { commands, topicOptions }: ManualReproductionSteps,
): readonly string[] {
  const create = `vltava topic create ${topic} --if-not-exists ${topicOptions ?? ''}`.trimEnd()
  return [START_CLUSTER_COMMAND, create, ...commands, 'vltava cluster down']
}
