// The "try it by hand" commands printed after a story. They contain no comments, because interactive zsh treats # as an argument.

export interface ByHand {
  /** Completes "Try it by hand: ". */
  readonly purpose: string
  /** POSIX shell lines. They can assume a running local cluster with a topic named after the story. */
  readonly commands: readonly string[]
  readonly topicOptions?: string
}

/** Broker 3 is always the one to fail, because commands bootstrap from broker 1 by default. */
export const FIND_PID = "pid=$(vltava cluster status | awk '$1==3 {print $3}')"

/** Disables preferred leader rebalancing, which would soon undo a manual election. */
const START = 'vltava cluster up -d --set leader.imbalance.check.interval.seconds=0'

/** The full command list, from starting a local cluster to stopping it. */
export function shellCommands(topic: string, { commands, topicOptions }: ByHand): readonly string[] {
  const create = `vltava topic create ${topic} --if-not-exists ${topicOptions ?? ''}`.trimEnd()
  return [START, create, ...commands, 'vltava cluster down']
}
