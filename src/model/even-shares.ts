// Even shares of replicas and of preferred leaders: first within each topic, because topics differ in traffic, and then in total (ADR 49).
// New partitions, changes of the replication factor, drains, balances and moves of the cluster all count and choose with this file.
// A caller makes each choice greedily with `choose`, and then improves all of them together with `evenOut`.
import { groupBy } from '../base/collections.ts'
import type { NodeId } from './ids.ts'

/** How many replicas, or how many preferred leaders, each broker has. */
export class Tally {
  readonly #totals = new Map<NodeId, number>()
  readonly #byTopic = new Map<string, Map<NodeId, number>>()

  total(brokerId: NodeId): number {
    return this.#totals.get(brokerId) ?? 0
  }

  inTopic(topic: string, brokerId: NodeId): number {
    return this.#byTopic.get(topic)?.get(brokerId) ?? 0
  }

  /** @param topic null counts only toward the total */
  add(topic: string | null, brokerId: NodeId, change = 1): void {
    this.#totals.set(brokerId, this.total(brokerId) + change)
    if (topic === null) return
    const counts = this.#byTopic.get(topic) ?? new Map<NodeId, number>()
    this.#byTopic.set(topic, counts.set(brokerId, (counts.get(brokerId) ?? 0) + change))
  }

  /** Negative if broker `a` should get the topic's next one before broker `b`. */
  compare(topic: string, a: NodeId, b: NodeId): number {
    return this.inTopic(topic, a) - this.inTopic(topic, b) || this.total(a) - this.total(b)
  }

  /** The candidate that should get the topic's next one; among equals, the first. */
  least(topic: string, candidates: readonly NodeId[]): NodeId {
    return candidates.reduce((best, id) => (this.compare(topic, id, best) < 0 ? id : best))
  }
}

export interface Shares {
  readonly replicas: Tally
  readonly leaders: Tally
}

/** A replica or a leadership that may go to any of its candidates. */
export interface Choice {
  readonly topic: string
  readonly candidates: readonly NodeId[]
  chosen: NodeId
}

/** Gives the choice to the candidate that has the least, and counts it there. */
export function choose(tally: Tally, topic: string, candidates: readonly NodeId[]): Choice {
  const chosen = tally.least(topic, candidates)
  tally.add(topic, chosen)
  return { topic, candidates, chosen }
}

/**
 * Changes the choices until the shares are as even as their candidates allow. It changes nothing if they are already. The steps are:
 * 1. Single changes, each to the candidate that has the least.
 * 2. Chains within a topic, from a broker to one with at least two fewer of that topic. If no choice of broker A can go to C, A passes one
 *    to B, and B passes one to C.
 * 3. Chains through several topics, from a broker to one with at least two fewer in total.
 * @param tally counts the choices, and whatever else the brokers have
 */
export function evenOut(tally: Tally, choices: readonly Choice[]): void {
  const movable = choices.filter(({ candidates, chosen }) => candidates.some((id) => id !== chosen))
  // Direct changes do nearly all of the work in a few passes. The search for chains would take a pass for each change.
  repeatWhileAny(movable, (choice) => {
    const { topic, chosen } = choice
    const to = tally.least(topic, choice.candidates)
    const gap = tally.inTopic(topic, chosen) - tally.inTopic(topic, to)
    // With a gap of one, the topic stays as even as it was, so the change is made only if it evens out the totals.
    if (gap < 1 || (gap === 1 && tally.total(chosen) - tally.total(to) < 2)) return false
    return applyChain(tally, { choice, to, previous: null })
  })
  const brokers = [...new Set(movable.flatMap(({ candidates, chosen }) => [chosen, ...candidates]))]
  const topics = [...groupBy(movable, ({ topic }) => topic)]
  for (const [topic, own] of topics) {
    const topicBrokers = [...new Set(own.flatMap(({ candidates, chosen }) => [chosen, ...candidates]))]
    repeatWhileAny(topicBrokers, (from) => {
      const countMax = tally.inTopic(topic, from) - 2
      const isEnd = (id: NodeId): boolean => tally.inTopic(topic, id) <= countMax
      if (!topicBrokers.some(isEnd)) return false
      const chains = chainsFrom(byChosen(own), from, { previous: null, seen: new Set() })
      return applyChain(tally, chains.find(({ to }) => isEnd(to)) ?? null)
    })
  }
  repeatWhileAny(brokers, (from) => {
    const isEnd = (id: NodeId): boolean => tally.total(id) <= tally.total(from) - 2
    return brokers.some(isEnd) && applyChain(tally, chainOverTopics(tally, topics, { from, isEnd }))
  })
}

/** The last change of a chain, in which each broker passes one on to the next. Only the first and the last broker change their counts. */
interface Chain {
  readonly choice: Choice
  readonly to: NodeId
  readonly previous: Chain | null
}

type ChoicesByBroker = ReadonlyMap<NodeId, readonly Choice[]>

function byChosen(choices: readonly Choice[]): ChoicesByBroker {
  return groupBy(choices, ({ chosen }) => chosen)
}

function repeatWhileAny<Item>(items: readonly Item[], change: (item: Item) => boolean): void {
  for (let hasChanged = true; hasChanged; ) {
    hasChanged = false
    for (const item of items) while (change(item)) hasChanged = true
  }
}

function applyChain(tally: Tally, chain: Chain | null): boolean {
  for (let link = chain; link !== null; link = link.previous) {
    const { choice, to } = link
    tally.add(choice.topic, choice.chosen, -1)
    tally.add(choice.topic, to)
    choice.chosen = to
  }
  return chain !== null
}

/** A shortest chain within one topic to each broker that is not `seen` yet, by breadth-first search. The chains continue `previous`. */
function chainsFrom(
  choices: ChoicesByBroker,
  from: NodeId,
  { previous, seen }: { readonly previous: Chain | null; readonly seen: Set<NodeId> },
): readonly Chain[] {
  const chains: Chain[] = []
  const extend = (brokerId: NodeId, chain: Chain | null): void => {
    for (const choice of choices.get(brokerId) ?? [])
      for (const to of choice.candidates) {
        if (seen.has(to)) continue
        seen.add(to)
        chains.push({ choice, to, previous: chain })
      }
  }
  if (seen.has(from)) return chains
  seen.add(from)
  extend(from, previous)
  for (const chain of chains) extend(chain.to, chain)
  return chains
}

/** A chain that may pass through several topics. In each it ends at a broker with one less than where it began, so the topic stays even. */
function chainOverTopics(
  tally: Tally,
  topics: readonly (readonly [string, readonly Choice[]])[],
  { from, isEnd }: { readonly from: NodeId; readonly isEnd: (brokerId: NodeId) => boolean },
): Chain | null {
  const searches: { readonly choices: ChoicesByBroker; readonly seenByCount: Map<number, Set<NodeId>> }[] = []
  const reached = new Map<NodeId, Chain | null>([[from, null]])
  // A breadth-first search: `reached` grows during the loop, and holds the chain to each broker. From each, every topic is searched.
  // Searches of a topic that start at brokers with the same count accept the same ends, so they share their `seen` set.
  for (const [brokerId, previous] of reached)
    for (const [i, [topic, own]] of topics.entries()) {
      const count = tally.inTopic(topic, brokerId)
      if (count === 0) continue
      searches[i] ??= { choices: byChosen(own), seenByCount: new Map() }
      const { choices, seenByCount } = searches[i]
      const seen = seenByCount.get(count) ?? new Set()
      seenByCount.set(count, seen)
      for (const chain of chainsFrom(choices, brokerId, { previous, seen })) {
        if (reached.has(chain.to) || tally.inTopic(topic, chain.to) >= count) continue
        if (isEnd(chain.to)) return chain
        reached.set(chain.to, chain)
      }
    }
  return null
}
