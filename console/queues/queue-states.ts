import type { QueueDescription, QueueTotals } from '../../src/client/browser.ts'

/** The states of a queue's records, with their labels. */
export const STATES = [
  ['waiting', 'Waiting'],
  ['active', 'Active'],
  ['backoff', 'In backoff'],
  ['delayed', 'Delayed'],
  ['dead', 'Dead'],
] as const satisfies readonly (readonly [keyof QueueTotals, string])[]

export type State = (typeof STATES)[number][0]

/** ACLs may hide topics of a queue, and 0 would then claim that it is empty. */
export function totalOf(queue: QueueDescription | undefined, state: State): number | null {
  return queue?.topics.length && !queue.hidesTopics ? queue[state] : null
}
