// The "try it by hand" commands printed after a story. They contain no comments, because interactive zsh treats # as an argument.

export interface ManualSteps {
  /** The text printed after "Try it by hand: ". */
  readonly purpose: string
  /** POSIX shell lines. They can assume a running local cluster with a topic named after the story. */
  readonly commands: readonly string[]
  readonly topicOptions?: string
}

/** Sets $pid to the process of broker 3. Examples fail that broker, because the CLI bootstraps from broker 1 by default. */
export const FIND_PID = "pid=$(vltava cluster status | awk '$1==3 {print $3}')"

/** Starts a local cluster without preferred leader rebalancing, which would soon undo a manual election. */
const START = 'vltava cluster up -d --set leader.imbalance.check.interval.seconds=0'

export function shellCommands(topic: string, { commands, topicOptions }: ManualSteps): readonly string[] {
  const create = `vltava topic create ${topic} --if-not-exists ${topicOptions ?? ''}`.trimEnd()
  return [START, create, ...commands, 'vltava cluster down']
}
