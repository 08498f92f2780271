// A group of member processes that read a steady stream, and their events.
import { type ChildProcess, fork } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { plural } from '../../dist/base/display.js'
import { until } from '../until.js'
import { GROUP, GROUP_WAIT, machineMs, type Stage, TOPIC, withStage } from './common.js'
import type { MemberEvent } from './member-process.js'

/** Each partition gets a record this often, so every measured time holds up to this much of waiting for one. */
const TICK_MS = 100

export interface Member {
  readonly child: ChildProcess
  readonly held: Set<number>
  /** Since the group last settled. */
  readonly events: MemberEvent[]
}

interface Size {
  readonly brokers: number
  readonly replicas: number
  readonly members: number
  readonly partitions: number
  /** New processes compile their code meanwhile. */
  readonly restMs: number
}

export class Crew {
  /** Take a member out before you end it. */
  readonly members: Member[] = []
  readonly #stage: Stage
  readonly #size: Size

  constructor(stage: Stage, size: Size) {
    this.#stage = stage
    this.#size = size
  }

  get method(): string {
    const { brokers, replicas, members, partitions } = this.#size
    return `${plural(brokers, 'broker')}, ${members} member processes at default settings, ${partitions} partitions with ${plural(replicas, 'replica')} and no fsync that get a record every ${TICK_MS} ms`
  }

  /** Fills the group up, and waits until all replicas are in sync and every member reads and commits its share. */
  async settle(): Promise<void> {
    const { members, partitions, restMs } = this.#size
    const { admin } = this.#stage.client
    while (this.members.length < members) this.#add()
    await until(
      'even shares',
      () => this.members.every(({ held }) => held.size === partitions / members),
      GROUP_WAIT,
    )
    await until(
      'a whole cluster',
      async () => {
        const all = (await admin.listTopics({ internal: true })).flatMap((topic) => topic.partitions)
        return (
          all.every(({ isr, replicas }) => isr.length === replicas.length) &&
          (await admin.groups.describe(GROUP)).state === 'stable'
        )
      },
      GROUP_WAIT,
    )
    await delay(restMs)
    for (const { events } of this.members) events.length = 0
    await this.timeUntil('committed', this.held, machineMs())
  }

  get held(): readonly number[] {
    return this.members.flatMap(({ held }) => [...held])
  }

  /** The number of partitions that members had to give up. */
  get revoked(): number {
    return this.members.flatMap(({ events }) => events).filter(({ kind }) => kind === 'revoked').length
  }

  /** Waits until each of the partitions has had the event. @returns how long the last one took. */
  async timeUntil(
    kind: MemberEvent['kind'],
    partitions: readonly number[],
    sinceMs: number,
  ): Promise<number> {
    const lastMs = (): number =>
      Math.max(...this.#times(kind, partitions, sinceMs).map(([first = Number.NaN]) => first))
    await until(`all partitions ${kind}`, () => !Number.isNaN(lastMs()), GROUP_WAIT)
    return Math.round(lastMs() - sinceMs)
  }

  /** The longest time that one of the partitions went without the event. Waits for the end of the gaps that are open now. */
  async longestGap(
    kind: MemberEvent['kind'],
    partitions: readonly number[],
    sinceMs: number,
  ): Promise<number> {
    await this.timeUntil(kind, partitions, machineMs())
    const gaps = this.#times(kind, partitions, sinceMs).flatMap((times) =>
      times.map((atMs, i) => atMs - (times[i - 1] ?? sinceMs)),
    )
    return Math.round(Math.max(0, ...gaps))
  }

  #times(
    kind: MemberEvent['kind'],
    partitions: readonly number[],
    sinceMs: number,
  ): readonly (readonly number[])[] {
    const times = new Map<number, number[]>(partitions.map((partition) => [partition, []]))
    for (const { events } of this.members)
      for (const event of events)
        if (event.kind === kind && event.atMs >= sinceMs) times.get(event.partition)?.push(event.atMs)
    return [...times.values()].map((list) => list.toSorted((a, b) => a - b))
  }

  #add(): void {
    const child = fork(new URL('./member-process.js', import.meta.url), [this.#stage.cluster.bootstrap])
    const member: Member = { child, held: new Set(), events: [] }
    child.on('message', (events: readonly MemberEvent[]) => {
      for (const event of events) {
        member.events.push(event)
        if (event.kind === 'assigned') member.held.add(event.partition)
        if (event.kind === 'revoked') member.held.delete(event.partition)
      }
    })
    this.members.push(member)
  }
}

export function withCrew<T>(
  { small, replicas }: { readonly small: boolean; readonly replicas: number },
  task: (crew: Crew, stage: Stage) => Promise<T>,
): Promise<T> {
  const size = small
    ? { brokers: replicas, replicas, members: 2, partitions: 6, restMs: 0 }
    : { brokers: 3, replicas, members: 10, partitions: 100, restMs: 1_000 }
  return withStage(size, async (stage) => {
    const crew = new Crew(stage, size)
    const producer = stage.client.producer()
    // A record that fails shows as a gap.
    const ticks = setInterval(() => {
      for (let partition = 0; partition < size.partitions; partition++)
        producer.enqueue({ topic: TOPIC, partition, value: 'tick' }, () => {})
    }, TICK_MS)
    try {
      return await task(crew, stage)
    } finally {
      clearInterval(ticks)
      for (const { child } of crew.members) child.kill('SIGKILL')
    }
  })
}
